// The hub's numbers since the page was opened. The overview adds the history that the nodes keep.
import { useLayoutEffect } from "preact/hooks";
import type { Overview, OverviewSample } from "../schemas";
import { sum } from "./format";
import { api, type Failure } from "./http";
import type { Loaded } from "./load";
import { createStore, visible } from "./store";

export type Tone = "good" | "warn" | "bad" | "info" | "idle";

export interface Sample extends Partial<Omit<OverviewSample, "time">> {
  time: number;
  events?: number | null;
}

export interface Vitals extends Loaded<Overview> {
  samples: Sample[];
}

const POLL_MS = 600;
const TIMEOUT_MS = 5000;
const HISTORY_MS = 600_000;
/** The rate of events is the mean over this time. */
const RATE_WINDOW_MS = 4000;

export const vitals = createStore<Vitals>({ samples: [] });

function record(data: Overview): void {
  const { samples } = vitals.value;
  const time = Date.parse(data.time);
  const { events, consumerGroups } = data;
  const base = samples.find((sample) => sample.time >= time - RATE_WINDOW_MS && sample.time < time);
  const sample: Sample = {
    time,
    events,
    connectedDevices: data.connectedDevices,
    fsyncP99Ms: data.fsyncP99Ms,
    eventsPerSecond:
      events != null && base?.events != null
        ? Math.max(0, ((events - base.events) * 1000) / (time - base.time))
        : undefined,
    unreadEvents: sum(consumerGroups, (group) => group.events),
  };
  vitals.set({
    data,
    samples: [...samples.filter((kept) => kept.time > time - HISTORY_MS && kept.time < time), sample],
  });
}

/** Reads the overview of `hub` for as long as the tab is visible. */
export function useVitalsPolling(hub: string | false | undefined): void {
  const isVisible = visible.use();
  useLayoutEffect(() => {
    if (vitals.value.data?.hub !== hub) vitals.set({ samples: [] });
    if (!hub || !isVisible) return;
    let isCurrent = true;
    const run = async (): Promise<void> => {
      if (!isCurrent) return;
      await api<Overview>("/admin/overview", { signal: AbortSignal.timeout(TIMEOUT_MS) }).then(
        (data) => isCurrent && record(data),
        (error: Failure) => vitals.set({ ...vitals.value, error }),
      );
      setTimeout(run, POLL_MS);
    };
    run();
    return () => {
      isCurrent = false;
    };
  }, [hub, isVisible]);
}
