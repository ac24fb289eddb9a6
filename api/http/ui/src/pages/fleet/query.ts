// The requests behind the Fleet page.
import { saveCsv } from "../../core/download";
import { plural } from "../../core/format";
import { apiExact, Failure, retryThrottled } from "../../core/http";
import { type Params, withParams } from "../../core/location";
import { SECOND } from "../../core/scale";
import { may } from "../../core/session";
import { notify } from "../../parts/overlay";
import type { FleetDevice, FleetPage } from "../../schemas";

const LARGEST_PAGE = 1000;
/** How long an export waits for the hub to read older messages. */
const PATIENCE_MS = 60 * SECOND;
const COLUMNS = ["deviceId", "lastMessageTime", "openAlarms", "criticalAlarms", "unacknowledgedAlarms"] as const;

export const mayReadFleet = (): boolean => may("read-events") && may("read-twins");

export const readFleet = (query: Params): Promise<FleetPage> => apiExact(withParams("/fleet/values", query));

async function completePage(query: Params): Promise<FleetPage> {
  const deadline = Date.now() + PATIENCE_MS;
  while (Date.now() < deadline) {
    const page = await retryThrottled(() => readFleet(query));
    if (page.complete) return page;
  }
  throw new Failure("The hub is still reading older messages. Try again later");
}

/** Saves all matches. They are ordered by id, so that changing values neither repeat nor skip a device. */
export async function exportFleet(filter: Params, fields: string[]): Promise<void> {
  const devices: FleetDevice[] = [];
  let page: FleetPage | undefined;
  do {
    page = await completePage({ ...filter, field: fields, max: LARGEST_PAGE, cursor: page?.cursor });
    devices.push(...page.devices);
  } while (page.cursor);
  saveCsv("fleet.csv", [
    [...COLUMNS, ...fields.flatMap((name) => [name, `${name} (time)`])],
    ...devices.map((row) => [
      ...COLUMNS.map((name) => row[name]),
      ...fields.flatMap((name) => [row.values[name]?.value, row.values[name]?.time]),
    ]),
  ]);
  notify(`Exported ${plural(devices.length, "device")}`);
}
