// A device's messages as CSV.
import { saveCsv } from "../../core/download";
import { isObject, leaves, plural } from "../../core/format";
import { api } from "../../core/http";
import { parseExact } from "../../core/json";
import { type Params, withParams } from "../../core/location";
import { notify } from "../../parts/overlay";
import type { Event, TelemetryPage } from "../../schemas";
import type { Subject } from "./subject";

/** The file is built in memory, so an export ends after the page that reaches either limit. */
const MOST_ROWS = 100_000;
const MOST_CHARACTERS = 64_000_000;
/** Further fields are only in the column with the body. */
const MOST_FIELDS = 100;

/** Returns the values in a JSON body, by their paths. */
export function fieldsOf({ bodyText }: Event): Map<string, unknown> {
  try {
    const body = parseExact(bodyText ?? "");
    return new Map(isObject(body) ? leaves(body) : []);
  } catch {
    return new Map();
  }
}

/** Saves the messages that `query` selects, the oldest first, with a column for each field. */
export async function exportMessages({ id, module, path }: Subject, query: Params): Promise<void> {
  const names = new Set<string>();
  const rows: { event: Event; fields: Map<string, unknown> }[] = [];
  let characters = 0;
  let cursor: TelemetryPage["cursor"];
  do {
    const page: TelemetryPage = await api(withParams(`/devices/${path}/telemetry`, { ...query, max: 1000, cursor }));
    for (const event of page.events) {
      const fields = fieldsOf(event);
      for (const name of fields.keys()) if (names.size < MOST_FIELDS) names.add(name);
      rows.push({ event, fields });
      characters += event.body.length;
    }
    cursor = page.cursor;
  } while (cursor && rows.length < MOST_ROWS && characters < MOST_CHARACTERS);
  const columns = [...names].sort();
  saveCsv(`${module ? `${id}-${module}` : id}.csv`, [
    ["enqueuedTimeUtc", ...columns, "properties", "body"],
    ...rows
      .reverse()
      .map(({ event, fields }) => [
        event.enqueuedTimeUtc,
        ...columns.map((name) => fields.get(name)),
        event.properties,
        event.bodyText ?? `base64:${event.body}`,
      ]),
  ]);
  const exported = plural(rows.length, "message");
  if (cursor) notify(`Exported the newest ${exported}. Use roost telemetry for all`, "warn");
  else notify(`Exported ${exported}`);
}
