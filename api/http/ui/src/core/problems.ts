// The hub's list of problems, which the header and the overview share.
import { useLayoutEffect } from "preact/hooks";
import type { HubProblems, Problem } from "../schemas";
import { api, capitalize } from "./http";
import { type Loaded, useLoad } from "./load";
import { encode } from "./location";
import { createStore } from "./store";
import type { Tone } from "./vitals";

/** A consumer group is marked when its oldest unread event is older than this. */
export const LAG_WARNING_SECONDS = 300;

const POLL_MS = 1000;

/** The pages that say more about each kind of problem. */
const PAGES: Record<string, string | undefined> = {
  endpoint: "routes",
  alarm: "alarms",
  refusals: "operations?level=Warning",
  throttle: "load",
  consumerGroup: "load",
};

export const health = createStore<Loaded<HubProblems>>({});

export const throttleName = (name: string): string => capitalize(name.replace("_per_second", "").replaceAll("_", " "));

export const problemTone = ({ severity }: Problem): Tone => (severity === "error" ? "bad" : "warn");

export const problemLink = ({ kind, subject }: Problem): string =>
  kind === "job" ? `#/jobs/${encode(subject ?? "")}` : `#/${PAGES[kind] ?? "cluster"}`;

/** Returns `up`, `slow` or `down`, as the cluster judges a node. */
export const nodeState = (id: number): string | undefined =>
  health.value.data?.nodes.find((node) => node.id === id)?.state;

/** Reads the problems of `hub` for as long as the tab is visible. Only one component may call it. */
export function useHealthPolling(hub: string | false): void {
  const { data, error } = useLoad(hub, () => api<HubProblems>("/admin/problems"), POLL_MS);
  useLayoutEffect(() => {
    health.set({ data, error });
  }, [data, error]);
}
