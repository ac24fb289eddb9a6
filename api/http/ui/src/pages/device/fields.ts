// The fields of a device's messages. The hub names them, so that charts, exports and alarm rules agree.
import { splitName } from "../../core/field-name";
import { ExactNumber } from "../../core/json";
import type { Event } from "../../schemas";

/** Returns the fields of an event that was read with `fields=true`. */
export const fieldsOf = ({ fields }: Event): Map<string, unknown> => new Map(Object.entries(fields ?? {}));

/** Returns the number that a series reads from a value: a number, a boolean, or a string such as "21.5". */
export function numberIn(value: unknown): number | undefined {
  const isDecimal = typeof value === "string" && /^\s*[+-]?\d+(\.\d+)?\s*$/.test(value);
  const isNumber = typeof value === "number" || typeof value === "boolean" || value instanceof ExactNumber;
  return isDecimal || isNumber ? Number(value) : undefined;
}

interface Field {
  name: string;
  value?: unknown;
}

/** Keys that identify, count or time messages, or that describe the firmware and its radio. */
const METADATA = new RegExp(
  "(^|[./_])((message|device|sensor)?id|seq(uence)?|time(stamp)?|ts|sent(at)?|fcnt|fport|uptime(sec)?|" +
    "heap|loadavg|sleep|(mqtt|link|boot)count|adr|dr|confirmed|linkquality)$|(^|\\.)(wifi|rxinfo|txinfo)[.[]",
  "i",
);
const TIME_KEY = /(^|[._])([Tt]ime(stamp)?|ts|date(time)?|epoch|at)$|[a-z](At|Time|Timestamp)$/;
/** Unix seconds in 2001. A smaller number is a duration or a measured value. */
const EARLIEST_TIME = 1e9;

export const isMetadata = (name: string): boolean => METADATA.test(name);

/** Returns a number by which times of the same format can be ordered, or NaN for a value that is no time. */
function timeIn(value: unknown): number {
  const time = /^\d{4}-\d\d-\d\d[T ]\d\d:/.test(`${value}`) ? Date.parse(`${value}`) : Number(value);
  return time >= EARLIEST_TIME ? time : NaN;
}

/** A key with the time of an item. Where the value is unknown, the key alone decides. */
const isTime = (key: string, value: unknown): boolean =>
  value === undefined ? TIME_KEY.test(key) : timeIn(value) > 0 && (key === "t" || TIME_KEY.test(key));

/** Splits `readings[3].t` into `readings`, `3` and `.t`, at the first position. */
export const splitAtPosition = (name: string): string[] => /^(.*?)\[(\d+|\*)](.*)$/s.exec(name)?.slice(1) ?? [];

/** Returns the path of the time in the items of each array whose items were measured at different times. */
export function timedArrays(fields: Field[]): Map<string, string> {
  const times = fields.flatMap(({ name, value }) => {
    const [array = "", , path] = splitAtPosition(name);
    if (!path || path.includes("[") || !isTime(path.slice(1), value)) return [];
    return [{ array, path, time: `${value ?? name}` }];
  });
  const timed = [...Map.groupBy(times, ({ array, path }) => `${array}[*]${path}`).values()].filter(
    (items) => items.length === 1 || items.some(({ time }) => time !== items[0]?.time),
  );
  return new Map(timed.flatMap((items) => items.slice(0, 1)).map(({ array, path }) => [array, path]));
}

/**
 * Leaves out fields such as `[0].v` if the items of their array also have names, such as `[n=temp].v`. The items of a
 * timed array become one field, such as `readings[*].t`, with the newest item's value.
 */
export function withoutPositions<T extends Field>(fields: T[]): T[] {
  const arrays = (name: string, selector: RegExp): string[] =>
    [...name.matchAll(selector)].map(({ index }) => name.slice(0, index));
  const named = new Set(fields.flatMap(({ name }) => arrays(name, /\[\w+=/g)));
  const kept = fields.filter(({ name }) => !arrays(name, /\[\d+]/g).some((array) => named.has(array)));
  const timed = timedArrays(kept);
  const values = new Map(kept.map(({ name, value }) => [name, value]));
  const newest = new Map<string, { field: T; time: number }>();
  for (const field of kept) {
    const [array = "", position, path] = splitAtPosition(field.name);
    const name = position && timed.has(array) ? `${array}[*]${path}` : field.name;
    const time = timeIn(values.get(`${array}[${position}]${timed.get(array)}`));
    if (!newest.has(name) || time > (newest.get(name)?.time || 0)) newest.set(name, { field: { ...field, name }, time });
  }
  return [...newest.values()].map(({ field }) => field);
}

/** Returns the last key of a field's name, in lower case. */
export const lastKey = (name: string): string => splitName(name)[0].replace(/.*\./s, "").toLowerCase();
