// The names of telemetry fields, which may begin with an MQTT topic.

/** Stands for each device's own id in a field's name. */
export const DEVICE_ID = "{deviceId}";

/** Stands for a measurement in a rule, and wherever the dashboard takes the name of a field. */
export const measurementOperand = (name: string): string => `measurement('${name}')`;
export const measurementIn = (operand: string): string | undefined => /^measurement\('(.*)'\)$/.exec(operand)?.[1];

/** A window of a measurement in a rule, such as `avg('temperature', '15m')`. */
export function windowIn(operand: string): { aggregate: string; name: string; length: string } | undefined {
  const [, aggregate = "", name = "", length] = /^(\w+)\('([^']*)', *'([^']*)'\)$/.exec(operand) ?? [];
  return length ? { aggregate, name, length } : undefined;
}

/** Replaces a device's id in a topic wherever it is not part of a longer word, as the hub does. */
export function withoutId(topic: string, id: string): string {
  const literal = id.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&");
  return topic.replace(new RegExp(`(?<![\\p{L}\\p{N}])${literal}(?![\\p{L}\\p{N}])`, "gu"), DEVICE_ID);
}

/** Last levels of a topic that do not say what its value is. */
const GENERIC_LEVEL = /^(state|status|value)$/i;

/**
 * Splits a name for display: `tele/a/SENSOR.t` into `t` and `tele/a/SENSOR`. A key may contain a slash too, as in
 * `km/h`, so a name without a path counts as a topic only if it has the device's id, or three levels and no spaces.
 */
export function splitName(name: string, id = DEVICE_ID): [own: string, topic?: string] {
  const measurement = measurementIn(name);
  if (measurement) return [measurement];
  const [, topic, own] = /^([^[]*\/[^/.[(]*)(?:\.(?![\d\s])|(?=\[(?:\d+]|\*]|\w+=)))(.+)$/s.exec(name) ?? [];
  if (own) return [own, topic];
  const levels = name.split("/");
  const hasId = levels.slice(0, -1).some((level) => withoutId(level, id).includes(DEVICE_ID));
  if (!hasId && !/^[^\s([]+\/[^\s([]+\/[^\s([]{2,}$/.test(name)) return [name];
  const [before = "", last = ""] = levels.slice(-2);
  if (GENERIC_LEVEL.test(last) && ![id, DEVICE_ID].includes(before)) return [before || name, name];
  return [last || name, levels.slice(0, -1).join("/")];
}

/** Returns a field's name with only as many levels of its topic as tell it from the other `names`. */
export function shortName(name: string, names: string[], id?: string): string {
  const [own, topic = ""] = splitName(name, id);
  const rivals = names.filter((other) => other !== name && splitName(other, id)[0] === own);
  if (!rivals.length) return own;
  const endings = [...topic.matchAll(/\//g)].map(({ index }) => name.slice(index + 1)).reverse();
  return endings.find((ending) => ending.includes(own) && !rivals.some((other) => other.endsWith(ending))) ?? name;
}

/** Returns whether a rule's condition reads a field, by its name or as a path in any message's body. */
export function readsField(condition: string, name: string, id = DEVICE_ID): boolean {
  const measurement = measurementIn(name);
  if (measurement) return condition.includes(name) || condition.includes(`('${measurement}',`);
  const operands = condition.matchAll(/field\('((?:[^'\\]|\\.)*)'\)|\$body\.?([\p{L}\d_.[\]-]+)/gu);
  return [...operands].some(([, field, path]) =>
    path ? path === splitName(name, id)[0] : field?.replace(/\\(.)/g, "$1").replaceAll(DEVICE_ID, () => id) === name,
  );
}
