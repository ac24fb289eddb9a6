// The list of devices as a table that can be imported again.
import { saveCsv } from "../../core/download";
import { cell, isObject, plural } from "../../core/format";
import { stringify } from "../../core/json";
import type { Place } from "../../core/location";
import { notify } from "../../parts/overlay";
import { aliased, byId, readMatches } from "./query";

/** The file is built in memory. */
const MOST_ROWS = 100_000;
/** With more tags, one column holds them all as JSON. */
const MOST_TAG_COLUMNS = 100;
const LONGEST_TAG_PATH = 64;

const FIELDS = [
  "deviceId",
  "status",
  "statusReason",
  "authenticationType",
  "connectionState",
  "lastActivityTime",
  "lastMessageTime",
];

type Row = { deviceId: string; tags?: Record<string, unknown> } & Record<string, unknown>;

interface Column {
  name: string;
  value: (row: Row) => unknown;
}

/** Returns the values in nested objects by their paths. An empty object is a value. */
const tagsIn = (object: Record<string, unknown>, path = "tags"): [string, unknown][] =>
  Object.entries(object).flatMap(([name, value]): [string, unknown][] =>
    isObject(value) && Object.keys(value).length ? tagsIn(value, `${path}.${name}`) : [[`${path}.${name}`, value]],
  );

/** Returns whether an import reads the value's cell as the same text. It trims cells, and skips empty ones. */
const isPlainText = (value: unknown): boolean =>
  typeof value === "string" && !/^$|^[\s\p{C}]|[\s\p{C}]$|[\r\0]/u.test(value);

/** Returns whether an import reads the path as the name of a column unchanged. */
const isPlainPath = (path: string): boolean =>
  path.length <= LONGEST_TAG_PATH && !/[\s\p{C};]|\.\.|\.$|:json$/iu.test(path);

/** An import replaces a device's tags with those in its row, so the columns hold all of them. */
function tagColumns(rows: Row[]): Column[] {
  const tags = new Map(rows.map((row) => [row, new Map(tagsIn(row.tags ?? {}))]));
  const isJson = new Map<string, boolean>();
  for (const values of tags.values()) {
    for (const [path, value] of values) isJson.set(path, isJson.get(path) || !isPlainText(value));
  }
  const paths = [...isJson.keys()].sort();
  if (paths.length > MOST_TAG_COLUMNS || !paths.every(isPlainPath)) {
    return [{ name: "tags", value: (row) => stringify(row.tags) }];
  }
  return paths.map((path) => {
    const value = (row: Row): unknown => tags.get(row)?.get(path);
    return isJson.get(path) ? { name: `${path}:json`, value: (row) => stringify(value(row)) } : { name: path, value };
  });
}

/** An import also removes an apostrophe that guards a formula inside a cell, so one that is there already is doubled. */
const escaped = (value: unknown): string =>
  value == null ? "" : cell(value).replace(/[;\t\r\n](?='+[\s"]*[=+\-@])/g, "$&'");

/** Saves the devices that match, ordered by id. `paths` are the list's further columns. */
export async function exportDevices(params: Place["params"], paths: string[]): Promise<void> {
  const others = paths.filter((path) => !/^tags\b/i.test(path) && !FIELDS.includes(path));
  const { rows, isComplete } = await readMatches<Row>([...FIELDS, "tags", ...aliased(others)], params, MOST_ROWS);
  const columns: Column[] = [
    // The hub writes the year 1 for never.
    ...FIELDS.map((name) => ({
      name,
      value: (row: Row) => (name.endsWith("Time") && `${row[name]}`.startsWith("0001") ? "" : row[name]),
    })),
    ...tagColumns(rows),
    // An import skips a column whose name begins with #.
    ...others.map((path, index) => ({ name: `#${path}`, value: (row: Row) => row[`c${index}`] })),
  ];
  saveCsv("devices.csv", [
    columns.map(({ name }) => name),
    ...rows.sort(byId).map((row) => columns.map(({ value }) => escaped(value(row)))),
  ]);
  const exported = plural(rows.length, "device");
  if (isComplete) notify(`Exported ${exported}`);
  else notify(`Exported only ${exported}. Narrow the filter, or use roost export for all`, "warn");
}
