// Files that the page makes.
import { csvCell } from "./csv";

export function saveFile(name: string, parts: string[]): void {
  const href = URL.createObjectURL(new Blob(parts));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

/** Saves the text of a CSV file. Without the byte order mark, Excel would not read it as UTF-8. */
export const saveCsvText = (name: string, parts: string[]): void => saveFile(name, ["\ufeff", ...parts]);

export const saveCsv = (name: string, rows: unknown[][]): void =>
  saveCsvText(name, rows.map((row) => `${row.map(csvCell).join(",")}\r\n`));
