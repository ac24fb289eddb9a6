// What the grants that are limited to customers allow. See docs/guides/customers.md.
import { PAGE_SIZE, queryPage, quote, retryThrottled } from "./http";
import { useLoad } from "./load";
import { type Action, may, session } from "./session";

const REFRESH_MS = 60_000;

/** The customer of each device that `useOwners` has read. */
const owners = new Map<string, unknown>();

const grants = (): [customer: string, actions: Action[]][] => Object.entries(session.value?.hub?.customers ?? {});

export const customerNames = (): string[] => grants().map(([name]) => name);

/** Returns whether the caller sees only the devices of some customers. */
export const isCustomer = (): boolean => grants().length > 0 && !may("read-twins");

/** Returns whether the caller has an action on every device that they see. */
export const mayAll = (action: Action): boolean =>
  may(action) || (isCustomer() && grants().every(([, actions]) => actions.includes(action)));

/**
 * Like `may`, but also counts limited grants. Without `id`, any customer's will do.
 * With it, the component or a parent must pass that device to `useOwners`.
 */
export const mayOwn = (action: Action, id?: string): boolean =>
  mayAll(action) || grants().some(([name, actions]) => actions.includes(action) && (!id || owners.get(id) === name));

async function readOwners(ids: string[]): Promise<void> {
  for (const group of Map.groupBy(ids, (_, index) => Math.floor(index / PAGE_SIZE)).values()) {
    const query = `SELECT deviceId, tags.customer FROM devices WHERE deviceId IN [${group.map(quote)}]`;
    const { rows } = await retryThrottled(() => queryPage<{ deviceId: string; customer?: unknown }>(query, ""));
    for (const id of group) owners.set(id, rows.find(({ deviceId }) => deviceId === id)?.customer);
  }
}

/** Reads the customers of devices, but only if the caller's actions differ from one device to another. */
export function useOwners(devices: string[]): void {
  const ids = [...new Set(devices)].sort();
  const differ = grants().some(([, actions]) => !actions.every(mayAll));
  useLoad(differ && ids.join(" "), () => readOwners(ids), REFRESH_MS);
}
