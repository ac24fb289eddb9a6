import { now } from "./session";

type Maybe = number | null | undefined;

export const NONE = "–";

const exact = new Intl.NumberFormat("en", { maximumFractionDigits: 2 });
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

export const count = (value: Maybe): string => (value == null ? NONE : exact.format(value));
export const short = (value: Maybe): string => (value == null ? NONE : compact.format(value));
export const milliseconds = (value: Maybe): string => (value == null ? NONE : `${short(value)} ms`);
export const plural = (value: number, noun: string): string => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

export const sum = <T>(items: T[], value: (item: T) => Maybe): number =>
  items.reduce((total, item) => total + (value(item) ?? 0), 0);

export function bytes(value: Maybe): string {
  if (value == null) return NONE;
  const power = Math.min(4, Math.floor(Math.log2(value || 1) / 10));
  return `${count(Number((value / 1024 ** power).toFixed(1)))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export function duration(seconds: Maybe): string {
  if (seconds == null) return NONE;
  if (seconds < 60) return `${Math.floor(Math.max(0, seconds))} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3600)} h` : plural(Math.floor(seconds / 86_400), "day");
}

export const secondsSince = (time: string): number => (now() - Date.parse(time)) / 1000;

/** The local time of day, with the date unless it is today's. */
export function clock(time: string | number): string {
  const date = new Date(time);
  const isToday = date.toDateString() === new Date(now()).toDateString();
  return isToday ? date.toLocaleTimeString("sv") : date.toLocaleString("sv");
}

/** `deviceDisconnect` as `device disconnect`. */
export const words = (name: string): string => name.replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase();

export const pretty = (value: unknown): string => JSON.stringify(value, null, 2);

export const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** A value in a table's cell. */
export const cell = (value: unknown): string =>
  value === undefined ? NONE : typeof value === "string" ? value : JSON.stringify(value);

/** The values in nested objects, by their paths. */
export function leaves(value: unknown, path = "", depth = 10): [string, unknown][] {
  if (!isObject(value) || !depth) return [[path, value]];
  return Object.entries(value).flatMap(([name, inner]) => leaves(inner, path ? `${path}.${name}` : name, depth - 1));
}

const ENDINGS = new Map([
  ["clean", "Closed by the device"],
  ["lost", "Connection lost"],
  ["expired", "Token expired"],
  ["revoked", "Disabled, deleted or given other keys"],
  ["nodeLost", "Its node went down"],
  ["graceExpired", "Its node did not report it in time"],
  ["replaced", "Replaced by a newer connection"],
]);

/** The end of a connection in words; any other text stays as it is. */
export const ending = (reason: string): string => ENDINGS.get(reason) ?? reason;
