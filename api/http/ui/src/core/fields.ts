// Conversions from the text of a form's fields. An empty field gives `undefined`, which JSON leaves out.
import { parseExact, stringify } from "./json";

type Values = Record<string, string | undefined>;

export const toNumber = (text?: string): number | undefined => (text?.trim() ? Number(text) : undefined);

export const toJson = <T = Record<string, unknown>>(text?: string): T | undefined =>
  text?.trim() ? parseExact<T>(text) : undefined;

/** Converts the local time of a `datetime-local` field to UTC. */
export const toTime = (text?: string): string | undefined => (text ? new Date(text).toISOString() : undefined);

export const toList = (text = "", separator = ","): string[] =>
  text
    .split(separator)
    .map((item) => item.trim())
    .filter(Boolean);

/** Returns JSON on one line, for a command. */
export const compact = (text?: string): string | undefined => stringify(toJson(text));

/** Returns the fields that differ from `initial`. Saving only those keeps concurrent changes of the others. */
export const changed = (values: Values, initial: Values): Values =>
  Object.fromEntries(Object.entries(values).filter(([name, text]) => text !== (initial[name] ?? "")));

/** Returns choices that are their own labels. */
export const choicesOf = (names: string[]): Record<string, string> =>
  Object.fromEntries(names.map((name) => [name, name]));

/** The command of a form in which nothing has changed. */
export const UNCHANGED = "# Nothing has changed yet.";
