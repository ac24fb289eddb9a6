// The queries behind the list of devices.
import { isCustomer } from "../../core/customers";
import { Failure, type Page, PAGE_SIZE, page, queryPage, quote, send } from "../../core/http";
import { parseExact } from "../../core/json";
import type { Place } from "../../core/location";
import { may } from "../../core/session";
import { ID_CHARACTERS, isCondition, textCondition } from "../../parts/search";
import type { Device } from "../../schemas";
import { sortTexts } from "./numeric-text";

type Params = Place["params"];

const FIELDS = [
  "deviceId",
  "status",
  "connectionState",
  "connectionStateUpdatedTime",
  "lastActivityTime",
  "lastMessageTime",
  "cloudToDeviceMessageCount",
] as const;

/** The chosen columns are `c0`, `c1` and so on. */
export type Row = Pick<Device, (typeof FIELDS)[number]> & Record<string, unknown>;

const FILTERS = new Map([
  ["connected", "connectionState = 'Connected'"],
  ["disconnected", "connectionState = 'Disconnected'"],
  ["disabled", "status = 'disabled'"],
  ["waiting", "cloudToDeviceMessageCount > 0"],
]);

const POSITION = /^line (\d+), column (\d+): /i;
const LARGEST_PAGE = 1000;
/** Ordering reads every twin for every page, so a larger hub's matches are ordered only on request. */
const MOST_ORDERED_DEVICES = 10_000;
/** Begins the cursor of a list that is sorted in the browser. The number of the page's first row follows. */
const OFFSET = "@";
/** All matches are held in memory, so reading them ends after the page that reaches this size. */
const MOST_CHARACTERS = 64_000_000;

export const aliased = (paths: string[]): string[] => paths.map((path, index) => `${path} AS c${index}`);

function select(columns: readonly string[], ...conditions: (string | undefined)[]): string {
  const condition = conditions.filter(Boolean).join(" AND ");
  return `SELECT ${columns.join(", ")} FROM devices${condition && ` WHERE ${condition}`}`;
}

/** A typed condition is the query's second line, so that the columns in errors are its own. */
function searchCondition({ q, anywhere }: Params): string | undefined {
  if (!q || isCondition(q)) return q && `(\n${q.replace(/[\r\n]/g, " ")}\n)`;
  return textCondition(q, Boolean(anywhere));
}

const matching = (columns: readonly string[], params: Params): string =>
  select(columns, FILTERS.get(params.filter ?? ""), searchCondition(params));

/** Throws `failure` with its position in the typed condition, instead of that in the whole query. */
function relocate(failure: Failure): never {
  const [position, line, column] = failure.message.match(POSITION) ?? [];
  if (!position) throw failure;
  const cause = failure.message.slice(position.length);
  const incomplete = "The condition is incomplete, or its parentheses do not match";
  const message = line === "1" ? `The list's query was refused: ${cause}` : `Column ${column}: ${cause}`;
  throw new Failure(line === "3" ? incomplete : message, failure.status);
}

/** Fails, and names the path, unless each one can be a column. */
export async function checkPaths(paths: string[]): Promise<void> {
  for (const path of paths) {
    await queryPage(select(aliased([path])), "", 1).catch((failure: Failure) => {
      throw new Failure(failure.message.replace(POSITION, () => `${path}: `), failure.status);
    });
  }
}

/** The devices whose ids begin with `prefix`. The registry lists by id from any position, and reads no others. */
async function registryPage(prefix: string, paths: string[], cursor: string): Promise<Page<Row>> {
  const listed = await page<Row>(`/devices?top=${PAGE_SIZE}`, cursor || prefix);
  const rows = listed.rows.filter((row) => row.deviceId.startsWith(prefix));
  const next = rows.length === listed.rows.length ? listed.next : undefined;
  // The list begins after the prefix, which may be an id itself.
  const ids = [cursor ? "" : prefix, ...rows.map((row) => row.deviceId)].filter(Boolean);
  if (!ids.length || !(prefix || paths.length)) return { rows, next };
  const query = select([...FIELDS, ...aliased(paths)], `deviceId IN [${ids.map(quote)}]`);
  return { rows: (await queryPage<Row>(query, "", ids.length)).rows, next };
}

export const byId = (a: { deviceId: string }, b: { deviceId: string }): number => (a.deviceId < b.deviceId ? -1 : 1);

/** Returns the column in the page's address, if the list has it. */
export const sortKey = ({ sort }: Params, paths: string[]): string | undefined =>
  [...FIELDS, ...paths].find((path) => path === sort);

const isByPrefix = ({ q = "", filter, anywhere }: Params): boolean =>
  may("read-devices") && !filter && !anywhere && !isCondition(q) && ID_CHARACTERS.test(q);

/** Returns whether the list is in one order across its pages. `devices` is the size of the hub, if that is known. */
export const isOrdered = (params: Params, paths: string[], devices?: number | null): boolean =>
  Boolean(sortKey(params, paths)) ||
  isByPrefix(params) ||
  isCustomer() ||
  (devices ?? Infinity) <= MOST_ORDERED_DEVICES;

/** The hub orders text character by character. Matches that fit in one response are sorted again, with 2 before 10. */
async function naturalPage(query: string, column: string, isDescending: boolean, cursor: string): Promise<Page<Row>> {
  if (cursor && !cursor.startsWith(OFFSET)) return queryPage(query, cursor);
  const { rows, next, plan } = await queryPage<Row>(query, "", LARGEST_PAGE);
  if (next && !cursor) return queryPage(query, cursor);
  const start = Number(cursor.slice(OFFSET.length));
  const end = start + PAGE_SIZE;
  const sorted = sortTexts(rows, column, isDescending);
  return { rows: sorted.slice(start, end), next: end < rows.length ? OFFSET + end : undefined, plan };
}

/** Without a column to sort by, the order is by id: of the whole list if `isWholeOrdered`, and else of each page. */
export async function loadPage(
  params: Params,
  paths: string[],
  isWholeOrdered: boolean,
  cursor: string,
): Promise<Page<Row>> {
  const { q = "", desc } = params;
  const query = matching([...FIELDS, ...aliased(paths)], params);
  const key = sortKey(params, paths);
  if (key) {
    // The column State shows "Disabled" in place of the connection's state.
    const keys = key === "connectionState" ? ["status", key] : [key];
    const order = keys.map((path) => (desc ? `${path} DESC` : path));
    const ties = key === "deviceId" ? [] : ["deviceId"];
    const ordered = `${query} ORDER BY ${[...order, ...ties].join(", ")}`;
    if (!paths.includes(key)) return queryPage<Row>(ordered, cursor).catch(relocate);
    return naturalPage(ordered, `c${paths.indexOf(key)}`, Boolean(desc), cursor).catch(relocate);
  }
  const reading = isByPrefix(params)
    ? registryPage(q, paths, cursor)
    : queryPage<Row>(isWholeOrdered ? `${query} ORDER BY deviceId` : query, cursor);
  const found = await reading.catch(relocate);
  found.rows.sort(byId);
  return found;
}

let counting: AbortController | undefined;

/** Counts the matches. That may read every twin, so it cancels a count that is still running. */
export async function countMatches(params: Params): Promise<Page<{ matches: number }>> {
  counting?.abort();
  counting = new AbortController();
  const body = { query: matching(["COUNT() AS matches"], params) };
  const response = await send("/api/devices/query", { body, signal: counting.signal });
  return { rows: await response.json(), plan: response.headers.get("roost-query-plan") };
}

/** Reads columns of the matches, in no particular order, until it has more than `limit`. Numbers keep their digits. */
export async function readMatches<T>(
  columns: string[],
  params: Params,
  limit: number,
): Promise<{ rows: T[]; isComplete: boolean }> {
  const body = { query: matching(columns, params) };
  const rows: T[] = [];
  let characters = 0;
  let cursor: string | null = null;
  do {
    const headers: Record<string, string> = { "x-ms-max-item-count": `${LARGEST_PAGE}` };
    if (cursor) headers["x-ms-continuation"] = cursor;
    const response: Response = await send("/api/devices/query", { body, headers }).catch(relocate);
    const text = await response.text();
    rows.push(...parseExact<T[]>(text));
    characters += text.length;
    cursor = response.headers.get("x-ms-continuation");
  } while (cursor && rows.length <= limit && characters < MOST_CHARACTERS);
  return { rows: rows.slice(0, limit), isComplete: !cursor && rows.length <= limit };
}
