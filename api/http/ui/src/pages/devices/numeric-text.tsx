// Numbers that twins hold as text, as they do after the import of a spreadsheet.
import { queryPage, quote } from "../../core/http";
import { useLoad } from "../../core/load";
import { linkWith } from "../../core/location";
import { may } from "../../core/session";
import type { Content } from "../../parts/layout";
import { code } from "../../parts/values";

/** A condition lists at most this many texts. */
const MOST_VALUES = 200;
const DECIMAL = /^-?\d+(\.\d+)?$/;
/** A string constant, or the comparison of a twin's property with a number. */
const TERM =
  /'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|\b((?:tags|properties)(?:\.[\p{L}\d_]+)+)\s*([<>!]=|<>|[<>=])\s*(-?\d+(?:\.\d+)?)(?=\s*(?:$|\)|and\b|or\b))/giu;

/** Returns whether the text is how a number is written. Serial numbers and versions, such as 007 or 1.10, are not. */
export const isNumberText = (value: unknown): boolean =>
  typeof value === "string" && DECIMAL.test(value) && `${Number(value)}` === value;

/** Sorts the rows that have text in `column`, with digits in the order of their value. Other rows keep their places. */
export function sortTexts<T extends Record<string, unknown>>(rows: T[], column: string, isDescending: boolean): T[] {
  const hasText = (row: T): boolean => typeof row[column] === "string";
  const texts = rows.filter(hasText);
  const compare = texts.every((row) => isNumberText(row[column]))
    ? (a: string, b: string): number => Number(a) - Number(b)
    : new Intl.Collator("en", { numeric: true }).compare;
  const sorted = texts.sort((a, b) => (isDescending ? -1 : 1) * compare(`${a[column]}`, `${b[column]}`)).values();
  return rows.map((row) => (hasText(row) ? (sorted.next().value ?? row) : row));
}

function holds(left: number, operator: string, right: number): boolean {
  if (left === right) return operator.includes("=") && operator !== "!=";
  return operator === "!=" || operator.includes(left < right ? "<" : ">");
}

interface Finding {
  path: string;
  /** The condition with the texts that meet the comparison in its place, unless they are none or too many. */
  condition?: string;
}

/** Finds the first comparison with a number whose property is a number in text on some device. */
async function findNumericText(condition: string): Promise<Finding | undefined> {
  for (const { 0: term, 1: path, 2: operator = "", 3: number, index } of condition.matchAll(TERM)) {
    if (!path) continue;
    const query = `SELECT ${path} AS text, COUNT() AS n FROM devices WHERE IS_STRING(${path}) GROUP BY ${path}`;
    // The hub refuses too many groups, so a sample must do then.
    const { rows, next } = await queryPage<{ text: string }>(query, "", MOST_VALUES).catch(async () => ({
      ...(await queryPage<{ text: string }>(`SELECT ${path} AS text FROM devices WHERE IS_STRING(${path})`, "")),
      next: true,
    }));
    const texts = rows.map((row) => row.text).filter((text) => DECIMAL.test(text));
    if (!texts.length) continue;
    const met = texts.filter((text) => holds(Number(text), operator, Number(number)));
    if (next || !met.length) return { path };
    const listed = `${path} IN [${met.map(quote).join(", ")}]`;
    return { path, condition: condition.slice(0, index) + listed + condition.slice(index + term.length) };
  }
  return undefined;
}

/** Explains why a condition that compares text with a number has no matches. */
export function NumericTextHint({ condition }: { condition: string }): Content {
  const { data } = useLoad(condition, () => findNumericText(condition), 0);
  return (
    data && (
      <>
        {code(data.path)} holds numbers as text, and text never matches a number.{" "}
        {data.condition && <a href={linkWith({ q: data.condition })}>Search for the matching texts</a>}
        {data.condition && ". "}
        {may("write-devices") && /^tags/i.test(data.path) && (
          <>To store numbers, import the devices again with the column named {code(`${data.path}:json`)}.</>
        )}
      </>
    )
  );
}
