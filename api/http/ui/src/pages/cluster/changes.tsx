// The stored outages of nodes, and elections of partitions.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { duration } from "../../core/format";
import type { Loaded, Paged } from "../../core/load";
import type { Tone } from "../../core/vitals";
import { Icon } from "../../parts/icon";
import { Card, Empty } from "../../parts/layout";
import { Table } from "../../parts/table";
import { at } from "../../parts/values";
import type { NodeOutage, OutageHistory, PartitionElection } from "../../schemas";

interface Change {
  time: string;
  tone: Tone;
  text: string;
}

const PAGE_ROWS = 20;

/** Returns the end of an outage, if it has ended, and its start. */
function outageChanges({ node, startTime, isStartKnown, endTime, endReason }: NodeOutage): Change[] {
  const start: Change = {
    time: startTime,
    tone: "bad",
    text: `Node ${node} ${isStartKnown ? "stopped answering" : "was already down"}`,
  };
  if (!endTime) return [start];
  if (endReason === "removed") return [{ time: endTime, tone: "idle", text: `Node ${node} was removed` }, start];
  if (endTime === startTime) return [{ time: endTime, tone: "good", text: `Node ${node} started again` }];
  const length = duration((Date.parse(endTime) - Date.parse(startTime)) / 1000);
  const how = endReason === "restarted" ? "a restart" : "no restart";
  const text = `Node ${node} answers again, after ${isStartKnown ? "" : "at least "}${length} and ${how}`;
  return [{ time: endTime, tone: "good", text }, start];
}

function electionChange({ time, partition, leader, term, gapSeconds }: PartitionElection): Change {
  const gap = gapSeconds == null ? "" : `, after a gap of at most ${duration(Math.ceil(gapSeconds))}`;
  return { time, tone: "info", text: `Node ${leader} leads partition ${partition} in term ${term}${gap}` };
}

export function Changes({ history: { data, error } }: { history: Loaded<OutageHistory> }): VNode {
  const [page, setPage] = useState(0);
  const all = data && [...data.outages.flatMap(outageChanges), ...data.elections.map(electionChange)];
  all?.sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
  const end = (page + 1) * PAGE_ROWS;
  const rows: Paged<Change> = {
    data: all?.slice(end - PAGE_ROWS, end),
    error,
    number: page + 1,
    back: page ? () => setPage(page - 1) : undefined,
    forward: (all?.length ?? 0) > end ? () => setPage(page + 1) : undefined,
  };
  return (
    <Card title="Elections and outages" note="The latest first">
      <Table
        label="Elections and outages"
        rows={rows}
        empty={<Empty title="No outage or election on record" />}
        columns={[
          ["Time", (row) => at(row.time)],
          [
            "Change",
            ({ tone, text }) => (
              <span class={`level ${tone}`}>
                <Icon name={tone} />
                {text}
              </span>
            ),
            "wrap wide",
          ],
        ]}
      />
    </Card>
  );
}
