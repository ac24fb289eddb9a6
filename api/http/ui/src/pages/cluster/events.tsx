import type { VNode } from "preact";
import { bytes, duration } from "../../core/format";
import { Card } from "../../parts/layout";
import { Table } from "../../parts/table";

/** The fields of the cluster's status that describe disk space. */
export interface StorageStatus {
  disks?: { node: number; fullInSeconds: number | null }[];
  events?: { hub: string; historySeconds: number; diskBytes: number; diskBytesPerDay: number }[];
}

function forecast({ disks = [] }: StorageStatus): string {
  const seconds = Math.min(...disks.map((disk) => disk.fullInSeconds ?? Infinity));
  if (seconds === 0) return "A disk has no space left for events";
  return `At this rate, ${seconds === Infinity ? "no disk fills up" : `the first disk is full in ${duration(seconds)}`}`;
}

export const StoredEvents = ({ status }: { status: StorageStatus }): VNode => (
  <Card title="Stored events" note={forecast(status)}>
    <Table
      label="Stored events"
      rows={{ data: status.events }}
      columns={[
        ["Hub", (row) => row.hub],
        ["Reach back", (row) => duration(row.historySeconds), "number"],
        ["On disk", (row) => bytes(row.diskBytes), "number"],
        ["New each day", (row) => bytes(row.diskBytesPerDay), "number"],
      ]}
    />
  </Card>
);
