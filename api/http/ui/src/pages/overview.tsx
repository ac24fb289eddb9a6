import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { count, duration, milliseconds, plural, short } from "../core/format";
import { part, useApi } from "../core/load";
import { linkWith, place } from "../core/location";
import { health, nodeState, problemLink, problemTone } from "../core/problems";
import { DAY, HOUR, MINUTE, type Range } from "../core/scale";
import { may } from "../core/session";
import { type Sample, vitals } from "../core/vitals";
import { Chart, type Point } from "../parts/chart";
import { Button } from "../parts/controls";
import { operationColumns, useFeed } from "../parts/feed";
import { Icon } from "../parts/icon";
import { Card, type Content, Empty, ErrorNotice, Heading, Notice, Tabs } from "../parts/layout";
import { Table } from "../parts/table";
import { ago, badge, soft } from "../parts/values";
import type { Alarm, Overview as Document, OverviewHistory, Slot } from "../schemas";
import { isKafka } from "./load";
import { cause, muteBadge, severityBadge, useAlarms, useSourceColumn } from "./alarms/list";

const SPANS: Record<string, number | undefined> = { "10m": 10 * MINUTE, "1h": HOUR };
const SHOWN_ALARMS = 5;
const SLOTS_POLL_MS = 10_000;
const RECENT_OPERATIONS = 10;

function Status({ data }: { data: Document }): Content {
  const { data: report, error } = health.use();
  if (error || !report) return <ErrorNotice error={error} />;
  const { nodes, problems } = report;
  const answering = nodes.filter((node) => node.state !== "down").length;
  const tone = problems[0] ? problemTone(problems[0]) : "good";
  return (
    <div class="card">
      <div class={`verdict ${tone}`} role="status">
        <Icon name={tone} />
        <h2>{problems.length ? plural(problems.length, "problem") : "All well"}</h2>
        <span class="soft">
          {answering} of {plural(nodes.length, "node")} up,{" "}
          {data.partitions.filter((partition) => partition.leader).length} of{" "}
          {plural(data.partitions.length, "partition")} serving
        </span>
      </div>
      {problems.map((problem, index) => (
        <a key={index} class="problem" href={problemLink(problem)}>
          <Notice tone={problemTone(problem)} title={problem.title}>
            {problem.detail}
          </Notice>
        </a>
      ))}
    </div>
  );
}

/** Returns the nodes' samples, followed by the newer ones of this page. */
function useHistory(live: Sample[]): Sample[] {
  const { data } = useApi<OverviewHistory>("/admin/overview/history", MINUTE);
  const stored = data?.samples.map((sample) => ({ ...sample, time: Date.parse(sample.time) })) ?? [];
  const end = stored.at(-1)?.time ?? 0;
  return [...stored, ...live.filter((sample) => sample.time > end)];
}

function Numbers({ data, samples }: { data: Document; samples: Sample[] }): VNode {
  const { since = "" } = place.use().params;
  const [zoom, setZoom] = useState<Range & { since: string }>();
  const history = useHistory(samples);
  const to = Date.parse(data.time);
  const from = Math.max(to - (SPANS[since] ?? DAY), Math.min(history[0]?.time ?? to, to - MINUTE));
  const range = zoom?.since === since ? zoom : { from, to };
  const shown = history.filter(({ time }) => time >= range.from && time <= range.to);
  const chart = (title: string, name: keyof Sample, note: string, format = count): VNode => (
    <Chart
      title={title}
      points={shown.flatMap(({ time, [name]: value }): Point[] => (value == null ? [] : [{ time, value }]))}
      range={range}
      value={format(samples.at(-1)?.[name])}
      note={note}
      format={format}
      longestGap={2.5 * MINUTE}
      isFromZero
      onZoom={(chosen) => setZoom({ ...chosen, since })}
    />
  );
  const oldest = Math.max(0, ...data.consumerGroups.map((group) => group.ageSeconds ?? 0));
  return (
    <>
      <div class="row">
        <Tabs
          look="chips"
          choices={{ "10m": "10 min", "1h": "1 h", "": "24 h" }}
          current={since}
          link={(chosen) => linkWith({ since: chosen })}
        />
        {range === zoom ? (
          <Button onClick={() => setZoom(undefined)}>Reset zoom</Button>
        ) : (
          soft("Drag in a chart to zoom")
        )}
      </div>
      <div class="stats">
        {chart("Connected devices", "connectedDevices", `of ${count(data.devices)}`)}
        {chart("Events", "eventsPerSecond", "a second", short)}
        {chart("Slowest disk sync", "fsyncP99Ms", "p99", milliseconds)}
        {chart("Consumer lag", "unreadEvents", oldest ? `unread, oldest ${duration(oldest)}` : "unread events")}
      </div>
    </>
  );
}

const handling = (alarm: Alarm): Content => [alarm.acknowledgedTime && badge("acknowledged"), " ", muteBadge(alarm)];

function OpenAlarms(): Content {
  const { data } = useAlarms(may("read-twins") && "/alarms", { max: SHOWN_ALARMS, order: "urgency" });
  const sourceColumn = useSourceColumn(true, data);
  return (
    data?.[0] && (
      <Card title="Open alarms" actions={<a href="#/alarms">All alarms</a>}>
        <Table
          label="Open alarms"
          stacked
          rows={{ data }}
          columns={[
            sourceColumn,
            ["Rule", (alarm) => alarm.rule, "wrap"],
            ["Severity", severityBadge],
            ["Cause", cause, "wrap"],
            ["Raised", (alarm) => ago(alarm.since), "minor"],
            data.some((alarm) => alarm.acknowledgedTime ?? alarm.mutedUntil) && ["Handling", handling, "untitled"],
          ]}
        />
      </Card>
    )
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
  health.use();
  const leads = (id: number): number => data.partitions.filter((partition) => partition.leader === id).length;
  return (
    <Card title="Nodes" actions={<a href="#/cluster">Details</a>}>
      <Table
        label="Nodes"
        rows={{ data: data.nodes }}
        columns={[
          ["Node", (node) => <b>{node.id}</b>],
          ["State", (node) => badge(nodeState(node.id) ?? "unknown"), "wide"],
          ["Leads", (node) => leads(node.id), "number"],
          ["Sessions", (node) => count(node.connections), "number"],
        ]}
      />
    </Card>
  );
}

/** A hub can have a thousand Kafka groups. The overview lists those with the most unread events. */
const MAX_GROUPS = 20;

const furthestBehind = ({ consumerGroups: all }: Document): Document["consumerGroups"] =>
  all.length > MAX_GROUPS ? [...all].sort((a, b) => (b.events ?? 0) - (a.events ?? 0)).slice(0, MAX_GROUPS) : all;

const Consumers = ({ data }: { data: Document }): Content =>
  data.consumerGroups.length > 0 && (
    <Card title="Consumer groups" actions={<a href="#/load">Lag and limits</a>}>
      <Table
        label="Consumer groups"
        rows={{ data: furthestBehind(data) }}
        columns={[
          ["Group", (group) => group.name, "clip"],
          [
            "Unread",
            ({ name, events }) => (events == null ? soft(isKafka(name) ? "unknown" : "no reader") : count(events)),
            "number",
          ],
          ["Oldest", (group) => duration(group.ageSeconds), "number"],
        ]}
      />
    </Card>
  );

function slotState(slot: Slot): VNode {
  if (slot.lost) return badge("lost", "bad");
  return slot.inUse ? badge("in use", "good") : badge("unused", "warn");
}

function Backups(): Content {
  const { data } = useApi<Slot[]>(may("manage-hub") && "/admin/backup/slots", SLOTS_POLL_MS);
  return (
    data?.[0] && (
      <Card title="Continuous backup">
        <Table
          label="Backup slots"
          rows={{ data }}
          columns={[
            ["Slot", (slot) => slot.name, "clip"],
            ["State", slotState],
            ["Restorable up to", (slot) => (slot.replicatedTime ? ago(slot.replicatedTime) : soft("nothing yet"))],
          ]}
        />
      </Card>
    )
  );
}

export function Overview(): VNode {
  const { data, samples, error } = vitals.use();
  return (
    <>
      <Heading
        title="Overview"
        note="All nodes together. The charts reach back 24 hours, as far as the nodes have run."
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
          <OpenAlarms />
          <div class="split">
            <Activity />
            <div class="stack">
              <Nodes data={data} />
              <Consumers data={data} />
              <Backups />
            </div>
          </div>
        </>
      )}
    </>
  );
}
