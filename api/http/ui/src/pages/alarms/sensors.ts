// Finds the member of a device's messages that tells its sensors apart.
import { splitName } from "../../core/field-name";
import type { Event } from "../../schemas";
import { fieldsOf, lastKey, numberIn, splitAtPosition } from "../device/fields";

const SENSOR_KEY = /(id|sensor|probe|channel|ch|zone|node|slave|addr(ess)?|mac|eui|serial|name)$/;
const MODE_KEY = /(mode|state|status|action|event|dir(ection)?)$/;
/** The share of readings at which a member with any other key must change. A mode changes less often. */
const LEAST_CHANGE_RATE = 0.9;

export interface SensorMember {
  name: string;
  sensors: string[];
}

/** Returns whether a member takes a few values in turn. Numbers need a sensor's key, because counters wrap around. */
function alternates(key: string, values: unknown[]): boolean {
  const texts = values.map(String);
  const distinct = new Set(texts).size;
  const changes = texts.filter((text, index) => index > 0 && text !== texts[index - 1]).length;
  const returns = changes - (distinct - 1);
  if (returns < 2 || MODE_KEY.test(key)) return false;
  if (SENSOR_KEY.test(key)) return !/^(message|msg)_?id$/.test(key);
  const isText = values.every((value) => typeof value === "string" && numberIn(value) === undefined);
  return isText && distinct <= texts.length / 2 && changes >= LEAST_CHANGE_RATE * (texts.length - 1);
}

/** Returns the readings of a field: each message or, for a name with `[*]`, each item, with the members beside it. */
function readingsOf(name: string, events: Event[]): Map<string, unknown>[] {
  const [array, position] = splitAtPosition(name);
  const messages = events.toReversed().map(fieldsOf);
  if (position !== "*") return messages.filter((fields) => fields.has(name));
  return messages
    .flatMap((fields) => {
      const members = [...fields].map(([member, value]) => ({ member, value, parts: splitAtPosition(member) }));
      const shared = members.filter(({ parts }) => !parts.length);
      const inArray = members.filter(({ parts }) => parts[0] === array);
      const items = Object.values(Object.groupBy(inArray, ({ parts }) => Number(parts[1])));
      return items.map((item = []) => [...item, ...shared]);
    })
    .map((members) => new Map(members.map(({ member, value }) => [member.replace(/\[\d+]/, "[*]"), value])))
    .filter((members) => members.has(name));
}

/** Returns the member that names the sensor of each reading of a field, if `events` have several sensors. */
export function sensorMember(name: string, events: Event[]): SensorMember | undefined {
  const readings = readingsOf(name, events);
  const [array, position] = splitAtPosition(name);
  const isBeside = (member: string): boolean =>
    member !== name && (!splitName(member)[0].includes("[") || member.startsWith(`${array}[${position}]`));
  const members = [...(readings.at(-1)?.keys() ?? [])].filter(isBeside).flatMap((member) => {
    const values = readings.flatMap((reading) => reading.get(member) ?? []);
    return alternates(lastKey(member), values) ? [{ name: member, sensors: [...new Set(values.map(String))] }] : [];
  });
  return members.sort((a, b) => b.sensors.length - a.sensors.length)[0];
}
