// The problems that the first screen names, the worst first.
import type { ClusterStatus, EndpointHealth, NodeOverview, Overview, PartitionOverview } from "../schemas";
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

/** A node of an older release reports no numbers, but it serves. */
export const isUp = (node: Partial<NodeOverview>): boolean => Boolean(node.answers || node.isOlder);

function hasQuorum({ replicas }: PartitionOverview, nodes: NodeOverview[]): boolean {
  const voters = replicas.filter((replica) => replica.votes);
  return (
    2 * voters.filter((voter) => nodes.some((node) => node.id === voter.node && isUp(node))).length > voters.length
  );
}

export const throttleName = (name: string): string => capitalize(name.replace("_per_second", "").replaceAll("_", " "));

export function findProblems(overview: Overview, cluster?: ClusterStatus, endpoints: EndpointHealth[] = []): Problem[] {
  const problems: Problem[] = [];
  const add = (tone: Problem["tone"], page: string, title: string, detail?: string | null): unknown =>
    problems.push({ tone, page, title, detail: detail ?? undefined });
  const { nodes, partitions, refusals } = overview;
  const stalled = partitions.filter((partition) => !partition.leader);
  if (stalled.length) {
    const isElecting = stalled.every((partition) => hasQuorum(partition, nodes));
    const title = `No ${isElecting ? "leader" : "quorum"} for ${stalled.length} of ${plural(partitions.length, "partition")}`;
    add(
      "bad",
      "cluster",
      title,
      `Their devices wait until ${isElecting ? "one is elected" : "a majority of their nodes is back"}.`,
    );
  }
  for (const { id } of nodes.filter((node) => !isUp(node))) {
    add(
      "bad",
      "cluster",
      `Node ${id} does not answer`,
      stalled.length ? null : "The other nodes lead all partitions, and the hub serves.",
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
    const title = `${throttleName(name)}: ${enforced ? "throttled" : "over the limit, which only counts"}`;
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
