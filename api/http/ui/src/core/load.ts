// Hooks that read from the hub and keep what they have read up to date.
import { useLayoutEffect, useState } from "preact/hooks";
import { api, type Failure, type Page } from "./http";
import { createStore, visible } from "./store";

export interface Loaded<T> {
  data?: T;
  /** The failure of the last attempt; `data` is then that of an earlier one. */
  error?: Failure;
}

/** Counts the user's changes. After each, all that is shown is read again. */
export const changes = createStore(0);

const REFRESH_MS = 3000;
/** A read is repeated after this multiple of its own duration at the earliest, so a slow one keeps no node busy. */
const COST_FACTOR = 50;
const LONGEST_REFRESH_MS = 60_000;

/** Shows a partial result, unless a complete one is shown. Returns whether the rest is still wanted. */
export type Preview<T> = (data?: T) => boolean;

/** Runs `load` for each new `key`, and again every `interval` milliseconds unless that is 0. No key, no read. */
export function useLoad<T>(
  key: string | false,
  load: (preview: Preview<T>) => Promise<T>,
  interval = REFRESH_MS,
): Loaded<T> {
  const [state, setState] = useState<Loaded<T> & { key?: string; isPartial?: boolean }>({});
  const isActive = visible.use() || !interval;
  useLayoutEffect(() => {
    if (!key || !isActive) return;
    let timer: number | undefined;
    let isCurrent = true;
    const preview: Preview<T> = (data) => {
      if (isCurrent && data) {
        setState((last) => (last.key === key && last.data && !last.isPartial ? last : { key, data, isPartial: true }));
      }
      return isCurrent;
    };
    const run = async (): Promise<void> => {
      const began = performance.now();
      const outcome: Loaded<T> = await load(preview).then(
        (data) => ({ data }),
        (error: Failure) => ({ error }),
      );
      if (!isCurrent) return;
      // After a 401 the page's forms must stay until their input is collected for the next session.
      const isTransient =
        outcome.error && ([0, 401].includes(outcome.error.status ?? 0) || outcome.error.status >= 429);
      setState((last) => ({ key, data: isTransient && last.key === key ? last.data : undefined, ...outcome }));
      const isScan = (outcome.data as Page<unknown> | undefined)?.plan?.match(/looked-at=\d{4}/);
      const cost = isScan ? Math.min(LONGEST_REFRESH_MS, (performance.now() - began) * COST_FACTOR) : 0;
      if (interval) timer = setTimeout(run, Math.max(interval, cost));
    };
    run();
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [key, isActive, changes.use()]);
  return state.key === key ? state : {};
}

export const useApi = <T>(path: string | false, interval?: number): Loaded<T> =>
  useLoad(path, () => api<T>(path as string), interval);

export interface Paged<T> extends Loaded<T[]>, Pick<Page<T>, "plan" | "total" | "complete"> {
  number: number;
  /** Absent on the first page. */
  back?: () => void;
  /** Absent on the last page. */
  forward?: () => void;
}

/** A list that is read page by page, from the first one for each new `key`. Nothing is counted. */
export function usePages<T>(
  key: string | false,
  load: (cursor: string) => Promise<Page<T>>,
  interval?: number,
): Paged<T> {
  const [trail, setTrail] = useState({ key, cursors: [] as string[] });
  const cursors = trail.key === key ? trail.cursors : [];
  const cursor = cursors.at(-1) ?? "";
  const { data, error } = useLoad(key && `${key} ${cursor}`, () => load(cursor), interval);
  const next = data?.next;
  return {
    data: data?.rows,
    error,
    plan: data?.plan,
    total: data?.total,
    complete: data?.complete,
    number: cursors.length + 1,
    back: cursor ? () => setTrail({ key, cursors: cursors.slice(0, -1) }) : undefined,
    forward: next ? () => setTrail({ key, cursors: [...cursors, next] }) : undefined,
  };
}

/** The same result with a part of its data. */
export const part = <T, U>({ data, error }: Loaded<T>, pick: (data: T) => U): Loaded<U> => ({
  data: data && pick(data),
  error,
});
