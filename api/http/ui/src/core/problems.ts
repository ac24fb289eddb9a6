// The problems that the first screen names, the worst first.
import type { ClusterStatus, EndpointHealth, Overview } from "../schemas";
import { count, duration, plural, sum } from "./format";
import { capitalize } from "./http";

export interface Problem {
  tone: "bad" | "warn";
  title: string;
  detail?: string;
  /** The page that says more. */
  page: string;
}

/** A consumer group is a problem when its oldest unread event is older than this. */
export const LAG_WARNING_SECONDS = 300;

export function findProblems(overview: Overview, cluster?: ClusterStatus, endpoints: EndpointHealth[] = []): Problem[] {
  const problems: Problem[] = [];
  const add = (tone: Problem["tone"], page: string, title: string, detail?: string | null): unknown =>
    problems.push({ tone, page, title, detail: detail ?? undefined });
  const { nodes, partitions, refusals } = overview;
  const leaderless = partitions.filter((partition) => !partition.leader).length;
  if (leaderless) {
    add(
      "bad",
      "cluster",
      `No leader for ${leaderless} of ${plural(partitions.length, "partition")}`,
      "Their devices wait until one is elected.",
    );
  }
  for (const { id } of nodes.filter((node) => !node.answers)) {
    add(
      "bad",
      "cluster",
      `Node ${id} does not answer`,
      leaderless ? null : "The other nodes lead all partitions, and the hub serves.",
    );
  }
  // These would repeat the lines above.
  if (!problems.length) for (const text of cluster?.problems ?? []) add("bad", "cluster", capitalize(text));
  for (const { endpointId, healthStatus, lastKnownErrorReason } of endpoints) {
    if (healthStatus === "healthy" || healthStatus === "unknown") continue;
    add(
      healthStatus === "degraded" ? "warn" : "bad",
      "routes",
      `Endpoint ${endpointId} is ${healthStatus}`,
      lastKnownErrorReason,
    );
  }
  if (refusals.length) {
    const causes = refusals.map((one) => `${one.name} (${plural(one.devices, "device")})`).join(", ");
    add(
      "warn",
      "operations?level=Warning",
      `${plural(
        sum(refusals, (one) => one.count),
        "refusal",
      )} in the last 5 minutes`,
      causes,
    );
  }
  for (const { class: name, limit, demand, enforced } of overview.throttles) {
    if (demand <= limit) continue;
    const title = `${capitalize(name)} operations ${enforced ? "are throttled" : "exceed their limit"}`;
    add("warn", "load", title, `${count(demand)} a second are asked for, and the limit is ${count(limit)}.`);
  }
  for (const { name, events, ageSeconds } of overview.consumerGroups) {
    if ((ageSeconds ?? 0) < LAG_WARNING_SECONDS) continue;
    add(
      "warn",
      "load",
      `Consumer group ${name} is ${duration(ageSeconds)} behind`,
      plural(events ?? 0, "unread event"),
    );
  }
  for (const text of cluster?.notes ?? []) add("warn", "cluster", capitalize(text));
  return problems.sort((a, b) => a.tone.localeCompare(b.tone));
}
