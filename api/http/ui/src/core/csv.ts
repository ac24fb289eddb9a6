// CSV for spreadsheets. The rules are those of `spreadsheet_cell` in storage/model/src/telemetry/csv.rs.
import { cell } from "./format";

const MONTHS = "january february march april may june july august september october november december".split(" ");
/** Digits, and the characters that can form a number, an amount, a date or a time with them. */
const NUMERIC = /[\d .,:/+%()$€£¥-]/;
const SHOWN_AS_WRITTEN = /^-?(?=.{1,11}$)(0|[1-9]\d*)(\.\d*[1-9])?$/;
/** A number, or a list or JSON fragment that begins with one. */
const BEGINS_WITH_NUMBER = /^[+-](\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?[ \t\n\f\r]*($|[,;\]}"])/i;

const isNumericWord = (word: string): boolean =>
  ["", "e", "am", "pm"].includes(word) || (word.length >= 3 && MONTHS.some((month) => month.startsWith(word)));

/** Returns whether a spreadsheet may show something other than `text`. */
function isConverted(text: string): boolean {
  const lower = text.trim().toLowerCase();
  if (text.startsWith("'") || lower === "true" || lower === "false") return true;
  return /\d/.test(lower) && lower.split(NUMERIC).every(isNumericWord) && !SHOWN_AS_WRITTEN.test(text);
}

/** Inserts an apostrophe wherever a formula could begin. Some locales split a cell at semicolons despite its quotes. */
const guardFormulas = (text: string): string =>
  text
    .split(/(?<=[\r\n])/)
    .flatMap((line, number) => {
      const mayCall = /[(|]/.test(number ? line : text);
      return line.split(/(?<=[;\t])/).map((part) => {
        const start = part.replace(/^[\p{White_Space}\p{Cc}"]+/u, "");
        return /^[=+@-]/.test(start) && (mayCall || !BEGINS_WITH_NUMBER.test(start)) ? `'${part}` : part;
      });
    })
    .join("");

/** Quotes a value as in RFC 4180, with an apostrophe before what a spreadsheet would evaluate or change. */
export function csvCell(value: unknown): string {
  const text = value == null ? "" : cell(value);
  const isChanged = typeof value === "string" ? isConverted(text) : /^-?\d{16,}$/.test(text);
  const guarded = guardFormulas(isChanged ? `'${text}` : text);
  return /[,";\t\r\n]/.test(guarded) ? `"${guarded.replaceAll('"', '""')}"` : guarded;
}
