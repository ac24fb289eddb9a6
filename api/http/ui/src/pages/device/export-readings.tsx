// The single values behind a chart as CSV.
import type { VNode } from "preact";
import { saveCsv } from "../../core/download";
import { DEVICE_ID, measurementIn, splitName } from "../../core/field-name";
import { plural } from "../../core/format";
import { apiExact, retryThrottled } from "../../core/http";
import { encode, type Params, withParams } from "../../core/location";
import { columnTitle } from "../../core/measurements";
import type { Range } from "../../core/scale";
import { Button } from "../../parts/controls";
import { notify, notifyFailure } from "../../parts/overlay";
import type { ReadingPage, TelemetryPage } from "../../schemas";
import { iso } from "./period";

/** The file is built in memory. */
const MOST_ROWS = 100_000;

/** A device in a chart. */
export interface Charted {
  id: string;
  /** The module that sends the chart's field. */
  module?: string;
  /** By default all. A device's only sensor has no name. */
  sensors?: (string | undefined)[];
}

interface Row {
  id: string;
  sensor?: string;
  time: string;
  value: unknown;
  source?: number;
}

async function* pages<T extends { cursor?: string | null }>(route: string, query: Params): AsyncGenerator<T> {
  let page: T | undefined;
  do {
    const path = withParams(route, { ...query, cursor: page?.cursor });
    page = await retryThrottled(() => apiExact<T>(path));
    yield page;
  } while (page.cursor);
}

/** Yields each row, the latest arrival first. A reading with a time of its own has a key that its repeats share. */
async function* rowsOf(
  column: string,
  device: Charted,
  range: Range,
  warn: (text: string) => void,
): AsyncGenerator<{ key?: string; row: Row }> {
  const { id, module, sensors } = device;
  const [route, times] = [`/devices/${encode(id)}`, { from: iso(range.from), to: iso(range.to) }];
  const measurement = measurementIn(column);
  if (measurement) {
    for await (const { readings, warnings } of pages<ReadingPage>(`${route}/readings`, { ...times, measurement })) {
      warnings?.forEach(warn);
      for (const { sensor, time, ownTime, source, value } of readings) {
        const key = ownTime && JSON.stringify([id, sensor, ownTime]);
        if (!sensors || sensors.includes(sensor)) yield { key, row: { id, sensor, time, value, source } };
      }
    }
    return;
  }
  const path = `${route}${module ? `/modules/${encode(module)}` : ""}/telemetry`;
  const name = column.replaceAll(DEVICE_ID, () => id);
  for await (const { events } of pages<TelemetryPage>(path, { ...times, fields: "true", max: 1000 })) {
    for (const { enqueuedTimeUtc: time, fields } of events) {
      if (fields?.[name] != null) yield { row: { id, time, value: fields[name] } };
    }
  }
}

async function exportReadings(column: string, devices: Charted[], range: Range): Promise<void> {
  const found = new Map<string | number, Row>();
  const warnings: string[] = [];
  for (const device of devices) {
    for await (const { key, row } of rowsOf(column, device, range, (text) => warnings.push(text))) {
      // The first arrival counts, so it replaces its repeats, unless they are of an earlier source.
      const id = key ?? found.size;
      if ((row.source ?? 0) <= (found.get(id)?.source ?? Infinity)) found.set(id, row);
      if (found.size > MOST_ROWS) throw new Error(`An export has at most ${plural(MOST_ROWS, "reading")}. Zoom in`);
    }
  }
  const rows = [...found.values()].reverse().sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
  saveCsv(`${devices.length === 1 ? `${devices[0]?.id}-` : ""}${splitName(column)[0]}.csv`, [
    ["deviceId", "sensor", "time", columnTitle(column)],
    ...rows.map(({ id, sensor, time, value }) => [id, sensor, time, value]),
  ]);
  const done = `Exported ${plural(rows.length, "reading")}`;
  if (warnings.length) notify(`${done} from the stored messages. Reports also export the summaries`, "warn");
  else notify(done);
}

/** `column` is a field, or the operand of a measurement. */
export const exportButton = (column: string, devices: Charted[], range: Range): VNode => (
  <Button onClick={() => exportReadings(column, devices, range).catch(notifyFailure)}>Export readings</Button>
);
