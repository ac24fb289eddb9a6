import type { VNode } from "preact";
import { count, duration, milliseconds, plural, short } from "../core/format";
import { part, useApi } from "../core/load";
import { findProblems, isUp } from "../core/problems";
import { isOperator, isOwner, session } from "../core/session";
import { type Sample, vitals } from "../core/vitals";
import { Chart, type Point } from "../parts/chart";
import { operationColumns, useFeed } from "../parts/feed";
import { Icon } from "../parts/icon";
import { Card, type Content, Empty, Heading, Notice } from "../parts/layout";
import { Table } from "../parts/table";
import { badge, soft } from "../parts/values";
import type { ClusterStatus, Overview as Document, RoutingHealth } from "../schemas";

const SLOW_REFRESH_MS = 5000;
const RECENT_OPERATIONS = 10;

function Status({ data }: { data: Document }): VNode {
  const hub = encodeURIComponent(session.value?.hub?.name ?? "");
  const answering = data.nodes.filter(isUp).length;
  // A node that comes or goes makes the last answer stale at once.
  const cluster = useApi<ClusterStatus>(
    isOperator() && answering === data.nodes.length && `/admin/cluster?hub=${hub}`,
    SLOW_REFRESH_MS,
  );
  const routing = useApi<RoutingHealth>(isOwner() && "/admin/routing/health", SLOW_REFRESH_MS);
  const problems = findProblems(data, cluster.data, routing.data?.value);
  const tone = problems[0]?.tone ?? "good";
  return (
    <div class="card">
      <div class={`verdict ${tone}`} role="status">
        <Icon name={tone} />
        <h2>{problems.length ? plural(problems.length, "problem") : "All well"}</h2>
        <span class="soft">
          {answering} of {plural(data.nodes.length, "node")} up,{" "}
          {data.partitions.filter((partition) => partition.leader).length} of{" "}
          {plural(data.partitions.length, "partition")} serving
        </span>
      </div>
      {problems.map(({ tone, title, detail, page }, index) => (
        <a key={index} class="problem" href={`#/${page}`}>
          <Notice tone={tone} title={title}>
            {detail}
          </Notice>
        </a>
      ))}
    </div>
  );
}

function Numbers({ data, samples }: { data: Document; samples: Sample[] }): VNode {
  const points = (name: keyof Sample): Point[] =>
    samples.flatMap((sample): Point[] => (sample[name] == null ? [] : [[sample.time, sample[name]]]));
  const oldest = Math.max(0, ...data.consumerGroups.map((group) => group.ageSeconds ?? 0));
  return (
    <div class="stats">
      <Chart isSparkline title="Connected devices" points={points("connected")} note={`of ${count(data.devices)}`} />
      <Chart isSparkline title="Events" points={points("rate")} format={short} note="a second" />
      <Chart isSparkline title="Slowest disk sync" points={points("fsync")} format={milliseconds} note="p99" />
      <Chart
        isSparkline
        title="Consumer lag"
        points={points("lag")}
        format={short}
        note={oldest ? `unread, oldest ${duration(oldest)}` : "unread events"}
      />
    </div>
  );
}

function Activity(): VNode {
  const feed = useFeed({ last: RECENT_OPERATIONS, rate: RECENT_OPERATIONS });
  return (
    <Card title="Latest operations" actions={<a href="#/operations">Show all</a>}>
      <Table
        label="Latest operations"
        rows={part(feed, (rows) => rows.slice(0, RECENT_OPERATIONS))}
        rowKey={(row) => row.serial}
        columns={operationColumns(true, true)}
        empty={<Empty title="Nothing has happened yet">Connections, refusals and changes appear here.</Empty>}
      />
    </Card>
  );
}

function Nodes({ data }: { data: Document }): VNode {
  const leads = (id: number): number => data.partitions.filter((partition) => partition.leader === id).length;
  return (
    <Card title="Nodes" actions={<a href="#/cluster">Details</a>}>
      <Table
        label="Nodes"
        rows={{ data: data.nodes }}
        columns={[
          ["Node", (node) => <b>{node.id}</b>],
          ["State", (node) => badge(isUp(node) ? "up" : "down"), "wide"],
          ["Leads", (node) => leads(node.id), "number"],
          ["Sessions", (node) => count(node.connections), "number"],
        ]}
      />
    </Card>
  );
}

const Consumers = ({ data }: { data: Document }): Content =>
  data.consumerGroups.length > 0 && (
    <Card title="Consumer groups" actions={<a href="#/load">Lag and limits</a>}>
      <Table
        label="Consumer groups"
        rows={{ data: data.consumerGroups }}
        columns={[
          ["Group", (group) => group.name, "clip"],
          ["Unread", (group) => (group.events == null ? soft("no reader yet") : count(group.events)), "number"],
          ["Oldest", (group) => duration(group.ageSeconds), "number"],
        ]}
      />
    </Card>
  );

export function Overview(): VNode {
  const { data, samples, error } = vitals.use();
  return (
    <>
      <Heading
        title="Overview"
        note="All nodes together. The charts begin when you open the dashboard, and keep ten minutes."
      />
      {data && (
        <>
          {!error && <Status data={data} />}
          {data.devices === 0 && (
            <div class="card">
              <Empty title="This hub has no devices yet" command="roost simulate --devices 20 --duration forever">
                <a href="#/devices">Add a device</a>, or start a simulated fleet:
              </Empty>
            </div>
          )}
          <Numbers data={data} samples={samples} />
          <div class="split">
            <Activity />
            <div class="stack">
              <Nodes data={data} />
              <Consumers data={data} />
            </div>
          </div>
        </>
      )}
    </>
  );
}
