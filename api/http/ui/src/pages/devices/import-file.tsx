// The encoding and the columns of a file to import.
import { FieldError } from "../../parts/editor";

/** Labels by the names that both browsers and iconv know. */
export const ENCODINGS = {
  "": "UTF-8 or UTF-16",
  "windows-1252": "Western European (Windows-1252)",
  "windows-1250": "Central European (Windows-1250)",
  "windows-1251": "Cyrillic (Windows-1251)",
  "windows-1253": "Greek (Windows-1253)",
  "windows-1254": "Turkish (Windows-1254)",
  "windows-1257": "Baltic (Windows-1257)",
  macintosh: "Western European (Mac)",
  shift_jis: "Japanese (Shift JIS)",
  gb18030: "Simplified Chinese (GB 18030)",
  big5: "Traditional Chinese (Big5)",
  "euc-kr": "Korean (EUC-KR)",
};
const HEADER_BYTES = 2 ** 16;

async function signature(file: Blob): Promise<string> {
  return String.fromCharCode(...new Uint8Array(await file.slice(0, 4).arrayBuffer()));
}

/** Converts a file to UTF-8. A workbook, or a file with a byte order mark, is left for the hub to recognize. */
export async function convert(file: Blob, encoding?: string): Promise<Blob> {
  const head = await signature(file);
  const marks = ["\xef\xbb\xbf", "\xff\xfe", "\xfe\xff", "PK\x03\x04", "\xd0\xcf\x11\xe0"];
  if (!encoding || marks.some((mark) => head.startsWith(mark))) return file;
  const bytes = await file.arrayBuffer();
  try {
    return new Blob([new TextDecoder(encoding, { fatal: true }).decode(bytes)]);
  } catch {
    throw new FieldError("encoding", `The file is not in ${encoding}`);
  }
}

/** Returns the names in the header of a table, and none for JSON. */
export async function columnsOf(file: Blob): Promise<string[]> {
  const head = await signature(file);
  const encoding = head[3] === "\0" ? "utf-16le" : head[2] === "\0" ? "utf-16be" : "utf-8";
  const lines = new TextDecoder(encoding).decode(await file.slice(0, HEADER_BYTES).arrayBuffer()).split(/[\r\n]/);
  const header = lines.find((line) => !/^([\s,;]*$|sep=|#type )/i.test(line))?.trim() ?? "";
  if (/^("?\{|\[)/.test(header)) return [];
  const [delimiter] = ["\t", ";", ","].sort((a, b) => header.split(b).length - header.split(a).length);
  const cells = header.match(new RegExp(`("[^"]*"|[^${delimiter}])+`, "g")) ?? [];
  const unquote = (cell: string): string => cell.replace(/^"(.*)"$/, "$1").replaceAll('""', '"');
  return cells.map((cell) => unquote(cell.trim()).trim()).filter(Boolean);
}
