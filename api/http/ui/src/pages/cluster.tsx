import type { VNode } from "preact";
import { bytes, count, milliseconds } from "../core/format";
import { capitalize } from "../core/http";
import { type Loaded, useApi } from "../core/load";
import { withParams } from "../core/location";
import { health, nodeState } from "../core/problems";
import { isOperator, session } from "../core/session";
import { vitals } from "../core/vitals";
import { Card, type Content, ErrorNotice, Facts, Heading, Notice } from "../parts/layout";
import { type Column, Table } from "../parts/table";
import { ago, at, badge, code, soft } from "../parts/values";
import type {
  ClusterStatus,
  NodeOutage,
  NodeOverview,
  NodeStatus,
  OutageHistory,
  PartitionOverview,
  Problem,
} from "../schemas";
import { Changes } from "./cluster/changes";
import { type StorageStatus, StoredEvents } from "./cluster/events";
import { Sites } from "./cluster/sites";

/** What the hub's overview and the operator's status say of a node. Either may be out of the session's reach. */
type Node = Partial<NodeOverview & NodeStatus> & { id: number };

/** A session without a hub has only the operator's status. */
const stateOf = (node: Node): string =>
  nodeState(node.id) ?? (node.answers ? "up" : session.value?.hub ? "unknown" : "down");
const isUp = (node: Node): boolean => stateOf(node) !== "down";

function merge(overview: NodeOverview[] = [], status: NodeStatus[] = []): Node[] {
  const nodes = new Map<number, Node>();
  const reported = status.map((node) => ({ ...node, answers: node.reachable }));
  for (const node of [...reported, ...overview]) nodes.set(node.id, { ...nodes.get(node.id), ...node });
  return [...nodes.values()].sort((a, b) => a.id - b.id);
}

/** The partitions as the operator's status has them, for a session without a hub. */
const partitionsOf = (status?: ClusterStatus): PartitionOverview[] | undefined =>
  status?.partitions.map(({ id, leader, term, replicas, copies }) => ({
    id,
    leader,
    term,
    replicas: replicas.map((node) => ({ node, votes: copies.includes(node) })),
  }));

function role(partition: PartitionOverview, node: Node): Content {
  const replica = partition.replicas.find((one) => one.node === node.id);
  if (!replica) return soft("–");
  if (!isUp(node)) return badge("down");
  if (partition.leader === node.id) return badge("leader", "info");
  return soft([
    replica.votes ? "Voter" : "Learner",
    replica.entriesBehind ? ` · ${count(replica.entriesBehind)} behind` : "",
  ]);
}

function downSince(node: Node, outages: NodeOutage[] = []): Content {
  const outage = !isUp(node) && outages.find((one) => one.node === node.id && !one.endTime);
  if (!outage) return undefined;
  return [outage.isStartKnown ? "" : "before ", at(outage.startTime), <br key="break" />, ago(outage.startTime)];
}

const nodeCard = (node: Node, outages?: NodeOutage[]): VNode => (
  <Card key={node.id} title={`Node ${node.id}`} note={code(node.address)} actions={badge(stateOf(node))}>
    <Facts
      facts={{
        "Down since": downSince(node, outages),
        Sessions: count(node.connections),
        "Sync p50": milliseconds(node.fsyncP50Ms),
        "Sync p99": milliseconds(node.fsyncP99Ms),
        "Free disk": node.address && bytes(node.freeBytes),
        Version: node.version ?? node.release ?? "–",
        "Safe to stop": node.address && (node.needed ? <abbr title={node.needed}>No</abbr> : isUp(node) ? "Yes" : "–"),
        Zone: node.zone,
      }}
    />
  </Card>
);

export function Cluster(): VNode {
  health.use();
  const overview = vitals.use().data;
  const { data: status, error } = useApi<ClusterStatus & StorageStatus & { findings?: Problem[] }>(
    isOperator() && withParams("/admin/cluster", { hub: session.value?.hub?.name }),
    2000,
  );
  const history = useApi<OutageHistory>(Boolean(overview) && "/admin/outages", 1000);
  const nodes = merge(overview?.nodes, status?.nodes);
  const partitions: Loaded<PartitionOverview[]> = { data: overview?.partitions ?? partitionsOf(status) };
  const notices = (tone: "bad" | "warn", texts?: string[]): Content =>
    texts?.map((text) => <Notice key={text} tone={tone} title={capitalize(text)} />);
  const answeredBy = (overview ?? status)?.answeredBy;
  return (
    <>
      <Heading
        title="Cluster"
        note={
          answeredBy &&
          `This page comes from node ${answeredBy}.${status?.metaLeader ? ` Node ${status.metaLeader} leads the cluster's settings.` : ""}`
        }
      />
      {!overview && <ErrorNotice error={error} />}
      <div class="charts nodes">{nodes.map((node) => nodeCard(node, history.data?.outages))}</div>
      {notices("bad", status?.problems)}
      {notices("warn", status?.findings?.filter(isWarning).map(({ title }) => title) ?? status?.notes)}
      <Sites hub={isOperator() && status?.hub} />
      <div class="split even">
        <Card title="Partitions" note={overview?.hub ?? status?.hub}>
          <Table
            label="Partitions"
            rows={partitions}
            columns={[
              ["Partition", (row) => [<b key="id">{row.id} </b>, !row.leader && badge("no leader", "bad")]],
              ...nodes.map((node): Column<PartitionOverview> => [`Node ${node.id}`, (row) => role(row, node), "even"]),
              ["Term", (row) => count(row.term), "number minor"],
            ]}
          />
        </Card>
        {overview && <Changes history={history} />}
      </div>
      {status?.events && <StoredEvents status={status} />}
    </>
  );
}

/** Every backup slot has a note, even if it is healthy. The overview shows the slots. */
function isWarning({ severity, kind, subject }: Problem): boolean {
  return severity === "warning" && !(kind === "backup" && subject);
}
