// JSON whose numbers keep their digits. `JSON.parse` turns `1.0` into `1` and rounds integers above 2^53.

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** Marks a string that stands for a number. It is random, so that no document contains it. */
const MARK = crypto.getRandomValues(new Uint32Array(4)).join("_");
const MARKED = new RegExp(`"${MARK}([^"]+)"`, "g");

/** A number that JavaScript would print differently from its source. */
export class ExactNumber {
  constructor(readonly digits: string) {}

  toString(): string {
    return this.digits;
  }

  toJSON(): string {
    return MARK + this.digits;
  }
}

/** Parses JSON. Numbers that would change become `ExactNumber`s, which only `stringify` can print. */
export function parseExact<T = unknown>(text: string): T {
  const plain: T = JSON.parse(text);
  const marked = text.replace(STRING_OR_NUMBER, (token) =>
    token.startsWith('"') || `${Number(token)}` === token ? token : `"${MARK}${token}"`,
  );
  if (marked === text) return plain;
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value.startsWith(MARK) ? new ExactNumber(value.slice(MARK.length)) : value,
  );
}

/** Like `JSON.stringify`, but also prints `ExactNumber`s. */
export const stringify = (value: unknown, indent?: number): string =>
  JSON.stringify(value, null, indent)?.replace(MARKED, "$1");
