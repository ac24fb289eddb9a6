// The page's place, behind `#`: `#/devices/lamp-1/twin?module=meter`.
import "./draft";
import { createStore } from "./store";

export interface Place {
  segments: string[];
  params: Record<string, string | undefined>;
}

export type Params = Record<string, string | string[] | number | undefined | null>;

export const encode = encodeURIComponent;

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function read(): Place {
  const [path = "", ...query] = location.hash.slice(2).split("?");
  return {
    segments: path.split("/").map(decode),
    params: Object.fromEntries(new URLSearchParams(query.join("?"))),
  };
}

export const place = createStore(read());
export const readPlace = (): void => place.set(read());
addEventListener("hashchange", readPlace);

/**
 * A path with those parameters that are not empty. An array repeats its parameter.
 * The hub reads a plus as a plus, so spaces are `%20`.
 */
export function withParams(path: string, params: Params): string {
  const pairs = Object.entries(params).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => (value ? `${name}=${encode(value)}` : [])),
  );
  return pairs.length ? `${path}?${pairs.join("&")}` : path;
}

export const deviceLink = (id: string, tab?: string, module?: string | null): string =>
  withParams(`#/devices/${encode(id)}${tab ? `/${tab}` : ""}`, { module });

/** The present page with some parameters changed. */
export const linkWith = (params: Params): string =>
  withParams(location.hash.split("?")[0] || "#/", { ...place.value.params, ...params });

/** Changes parameters without a new entry in the browser's history. */
export function setParams(params: Params): void {
  history.replaceState(null, "", linkWith(params));
  readPlace();
}
