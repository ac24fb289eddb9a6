// Events as rows and as charts.
import type { VNode } from "preact";
import { bytes, cell, leaves } from "../core/format";
import { type Params, withParams } from "../core/location";
import { STREAM_RATE, type Stream, useStream } from "../core/stream";
import type { DeviceMessage, Event } from "../schemas";
import { Chart, type Point } from "./chart";
import type { Content } from "./layout";
import type { Column } from "./table";
import { at, code, device, soft } from "./values";

const MOST_CHARTS = 12;
const CHART_DEPTH = 4;
/** Characters of a body in its row. */
const PREVIEW_LENGTH = 400;

export const useEvents = (params: Params | false): Stream<Event> =>
  useStream(params && withParams("/messages/events/merged", { ...params, rate: STREAM_RATE }));

export const bodyPreview = ({ body, bodyText }: Event | DeviceMessage): VNode =>
  bodyText == null ? soft(`${bytes(atob(body).length)} of binary data`) : code(bodyText.slice(0, PREVIEW_LENGTH));

const system = (event: Event, name: string): string | undefined =>
  event.systemProperties[`iothub-${name}`] as string | undefined;

export const eventColumns = (hasDevice: boolean): (Column<Event> | false)[] => [
  ["Time", (event) => at(event.enqueuedTimeUtc)],
  hasDevice && [
    "Device",
    (event) => device(system(event, "connection-device-id"), system(event, "connection-module-id")),
  ],
  ["Source", (event) => soft(event.properties["mqtt-topic"] ?? system(event, "message-source")), "minor"],
  ["Body", bodyPreview, "clip"],
];

/** The numbers in the bodies by their paths, and for a plain MQTT device by their topics. */
function series(events: Event[]): [string, Point[]][] {
  const found = new Map<string, Point[]>();
  for (const event of events) {
    if (system(event, "message-source") !== "Telemetry") continue;
    let document: unknown;
    try {
      document = JSON.parse(event.bodyText ?? "");
    } catch {
      continue;
    }
    for (const [path, value] of leaves(document, "", CHART_DEPTH)) {
      if (!Number.isFinite(value)) continue;
      const name = [event.properties["mqtt-topic"], path].filter(Boolean).map(cell).join(" ") || "value";
      if (!found.has(name) && found.size < MOST_CHARTS) found.set(name, []);
      found.get(name)?.unshift([Date.parse(event.enqueuedTimeUtc), value as number]);
    }
  }
  return [...found].sort(([a], [b]) => a.localeCompare(b));
}

export function Charts({ events = [] }: { events?: Event[] }): Content {
  const all = series(events);
  return (
    all.length > 0 && (
      <div class="charts">
        {all.map(([name, points]) => (
          <Chart key={name} title={name} points={points} />
        ))}
      </div>
    )
  );
}
