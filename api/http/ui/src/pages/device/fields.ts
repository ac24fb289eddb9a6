// The fields of a device's messages. The hub names them, so that charts, exports and alarm rules agree.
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

/** Leaves out fields such as `[0].v` if the items of their array also have names, such as `[n=temp].v`. */
export function withoutPositions<T extends { name: string }>(fields: T[]): T[] {
  const arrays = (name: string, selector: RegExp): string[] =>
    [...name.matchAll(selector)].map(({ index }) => name.slice(0, index));
  const named = new Set(fields.flatMap(({ name }) => arrays(name, /\[\w+=/g)));
  return fields.filter(({ name }) => !arrays(name, /\[\d+]/g).some((array) => named.has(array)));
}
