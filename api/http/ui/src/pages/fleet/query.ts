// The requests behind the Fleet page.
import { mayOwn } from "../../core/customers";
import { saveCsv } from "../../core/download";
import { measurementIn } from "../../core/field-name";
import { plural } from "../../core/format";
import { apiExact, Failure, retryThrottled } from "../../core/http";
import { useLoad } from "../../core/load";
import { encode, type Params, withParams } from "../../core/location";
import { columnTitle } from "../../core/measurements";
import { SECOND } from "../../core/scale";
import { notify } from "../../parts/overlay";
import type { FleetDevice, FleetPage, FleetValue } from "../../schemas";

export const MOST_COLUMNS = 16;
const LABELS_REFRESH_MS = 60 * SECOND;
const LARGEST_PAGE = 1000;
/** How long an export waits for the hub to read older messages. */
const PATIENCE_MS = 60 * SECOND;
const COLUMNS = ["deviceId", "lastMessageTime", "openAlarms", "criticalAlarms", "unacknowledgedAlarms"] as const;

export const mayReadFleet = (): boolean => mayOwn("read-events") && mayOwn("read-twins");

/** The `field` of the query may also name measurements. */
export function readFleet({ field, ...query }: Params): Promise<FleetPage> {
  const columns = [field ?? []].flat().map(String);
  const measurement = columns.flatMap((column) => measurementIn(column) ?? []);
  const fields = columns.filter((column) => !measurementIn(column));
  return apiExact(withParams("/fleet/values", { ...query, field: fields, measurement }));
}

export function valueIn({ values, readings }: FleetDevice, column: string): FleetValue | undefined {
  const measurement = measurementIn(column);
  return measurement ? readings?.[measurement] : values[column];
}

export function sortKey(column: string): string {
  const measurement = measurementIn(column);
  return measurement ? `readings.${measurement}` : `values.${column}`;
}

/** Identifies a row in the page's address. An id contains no slash. */
export const rowKey = ({ deviceId, sensor }: FleetDevice): string =>
  sensor ? `${deviceId}/${encode(sensor)}` : deviceId;
export const devicesOf = (keys: string[]): string[] => [...new Set(keys.map((key) => key.replace(/\/.*/, "")))];

/** Returns a function that gives the label of any of the listed devices. */
export function useLabels(listed: { deviceId: string }[] = []): (id: string) => string | null | undefined {
  const device = [...new Set(listed.map(({ deviceId }) => deviceId))].sort();
  const { data } = useLoad(mayReadFleet() && device.join(" "), () => readFleet({ device }), LABELS_REFRESH_MS);
  return (id) => data?.devices.find(({ deviceId }) => deviceId === id)?.label;
}

async function completePage(query: Params): Promise<FleetPage> {
  const deadline = Date.now() + PATIENCE_MS;
  while (Date.now() < deadline) {
    const page = await retryThrottled(() => readFleet(query));
    if (page.complete) return page;
  }
  throw new Failure("The hub is still reading older messages. Try again later");
}

/** Returns all matches. They are ordered by id, so that changing values neither repeat nor skip a device. */
export async function readRows(filter: Params, fields: string[]): Promise<FleetDevice[]> {
  const devices: FleetDevice[] = [];
  let page: FleetPage | undefined;
  do {
    page = await completePage({ ...filter, field: fields, max: LARGEST_PAGE, cursor: page?.cursor });
    devices.push(...page.devices);
  } while (page.cursor);
  return devices;
}

export async function exportFleet(filter: Params, fields: string[]): Promise<void> {
  const devices = await readRows(filter, fields);
  const names = (["label", "sensor"] as const).filter((name) => devices.some((row) => row[name]));
  const columns = [...COLUMNS, ...names];
  saveCsv("fleet.csv", [
    [...columns, ...fields.flatMap((name) => [columnTitle(name), `${measurementIn(name) ?? name} (time)`])],
    ...devices.map((row) => [
      ...columns.map((name) => row[name]),
      ...fields.flatMap((name) => [valueIn(row, name)?.value, valueIn(row, name)?.time]),
    ]),
  ]);
  notify(`Exported ${plural(devices.length, names.includes("sensor") ? "row" : "device")}`);
}
