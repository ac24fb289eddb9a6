// A device's messages as CSV: the same file as from `roost telemetry --spreadsheet --field-columns`.
import { saveCsv } from "../../core/download";
import { plural } from "../../core/format";
import { apiExact } from "../../core/http";
import { type Params, withParams } from "../../core/location";
import { notify } from "../../parts/overlay";
import type { Event, TelemetryPage } from "../../schemas";
import { fieldsOf } from "./fields";
import type { Subject } from "./subject";

/** The file is built in memory, so an export ends after the page that reaches either limit. */
const MOST_ROWS = 100_000;
const MOST_CHARACTERS = 64_000_000;
/** Rarer fields are only in the column with the body. */
const MOST_FIELDS = 100;
const COLUMNS = "time sequenceNumber properties body bodyBase64 creationTime component systemProperties".split(" ");
/** The system properties that the device has not set. */
const HUB_PROPERTY = /^(iothub-(connection-.*|enqueuedtime|message-source)|dt-dataschema|mqtt-delivery)$/;

/** Returns a JSON object that is ordered by name. `JSON.stringify` would put names such as "10" first. */
function sortedJson(members: [string, unknown][]): string {
  const sorted = members.toSorted(([a], [b]) => (a < b ? -1 : 1));
  return `{${sorted.map((member) => member.map((part) => JSON.stringify(part)).join(":")).join(",")}}`;
}

const cellsOf = ({ systemProperties: system, ...event }: Event): unknown[] => [
  event.enqueuedTimeUtc,
  event.sequenceNumber,
  sortedJson(Object.entries(event.properties)),
  event.bodyText,
  event.bodyText == null ? event.body : "",
  system["iothub-creation-time-utc"],
  system["dt-subject"],
  sortedJson(Object.entries(system).filter(([name]) => !HUB_PROPERTY.test(name))),
];

/** Saves the messages that `query` selects, the oldest first, with a column for each field. */
export async function exportMessages({ id, module, path }: Subject, query: Params): Promise<void> {
  const counts = new Map<string, number>();
  const rows: { cells: unknown[]; fields: Map<string, unknown> }[] = [];
  let characters = 0;
  let cursor: TelemetryPage["cursor"];
  do {
    const params: Params = { ...query, max: 1000, fields: "true", cursor };
    const page = await apiExact<TelemetryPage>(withParams(`/devices/${path}/telemetry`, params));
    for (const event of page.events) {
      const fields = fieldsOf(event);
      for (const name of fields.keys()) counts.set(name, (counts.get(name) ?? 0) + 1);
      rows.push({ cells: cellsOf(event), fields });
      characters += event.body.length;
    }
    cursor = page.cursor;
  } while (cursor && rows.length < MOST_ROWS && characters < MOST_CHARACTERS);
  const frequent = [...counts].sort(([a, first], [b, second]) => second - first || (a < b ? -1 : 1));
  const names = frequent.slice(0, MOST_FIELDS).map(([name]) => name);
  names.sort();
  saveCsv(`${module ? `${id}-${module}` : id}.csv`, [
    [...COLUMNS, ...names.map((name) => (COLUMNS.includes(name) ? `body.${name}` : name))],
    ...rows.reverse().map(({ cells, fields }) => [...cells, ...names.map((name) => fields.get(name))]),
  ]);
  const exported = plural(rows.length, "message");
  if (cursor) notify(`Exported the newest ${exported}. Use roost telemetry for all`, "warn");
  else notify(`Exported ${exported}`);
}
