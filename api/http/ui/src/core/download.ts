// Files that the page makes.
import { cell } from "./format";

export function saveFile(name: string, parts: string[]): void {
  const href = URL.createObjectURL(new Blob(parts));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

/** Quotes a value as in RFC 4180. Text that a spreadsheet would evaluate gets a leading apostrophe. */
function csvCell(value: unknown): string {
  const text = value == null ? "" : cell(value);
  if (/^(-?\d+(\.\d+)?(e[+-]?\d+)?)?$/i.test(text)) return text;
  return `"${text.replace(/^(?=[\t\r]|\s*[=+\-@])/, "'").replaceAll('"', '""')}"`;
}

/** Saves rows as CSV. Without the byte order mark, Excel would not read it as UTF-8. */
export const saveCsv = (name: string, rows: unknown[][]): void =>
  saveFile(name, ["\ufeff", ...rows.map((row) => `${row.map(csvCell).join(",")}\r\n`)]);
