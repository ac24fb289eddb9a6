import type { VNode } from "preact";
import type { Place } from "../core/location";
import { flags } from "../core/shell";
import type { Numbered } from "../core/stream";
import { Search, Select } from "../parts/controls";
import { operationColumns, useFeed } from "../parts/feed";
import { Empty, Heading } from "../parts/layout";
import { LiveList } from "../parts/live-list";
import type { Operation } from "../schemas";

const CATEGORIES =
  "Administrative Connections DeviceTelemetry C2DCommands DeviceIdentityOperations D2CTwinOperations C2DTwinOperations TwinQueries DirectMethods JobsOperations Configurations FileUploadOperations Routes DeviceStreams Provisioning".split(
    " ",
  );

/** Counts the repetitions of an endpoint's or a device's failure in its newest row. */
function foldFailures(rows: Numbered<Operation>[]): Numbered<Operation>[] {
  const folded = new Map<string | number, Numbered<Operation>>();
  for (const row of rows) {
    const isFailure = ["Routes", "Connections", "DeviceTelemetry"].includes(row.category) && row.level !== "Information";
    const key = isFailure
      ? JSON.stringify([row.operation, row.properties.endpoint, row.deviceId, row.moduleId, row.reason])
      : row.serial;
    const newest = folded.get(key);
    folded.set(key, newest ? { ...newest, suppressed: newest.suppressed + row.suppressed + 1 } : row);
  }
  return [...folded.values()];
}

export function Operations({ params: { device, category, level, text } }: Place): VNode {
  const stream = useFeed({ device, category, level, text, last: 200 });
  const empty = <Empty title="No operation matches">New ones appear here as they happen.</Empty>;
  return (
    <>
      <Heading title="Operations" note="Connections, refusals and changes, from all nodes." />
      <LiveList
        label="Operations"
        stream={stream}
        columns={operationColumns(true)}
        empty={empty}
        fold={foldFailures}
        command={`roost events --follow${flags({ device, category, level, text })}`}
      >
        <Search name="device" label="Device id" />
        <Search name="text" label="Text" />
        <Select
          name="category"
          label="Category"
          choices={{ "": "All categories", ...Object.fromEntries(CATEGORIES.map((name) => [name, name])) }}
        />
        <Select
          name="level"
          label="Level"
          choices={{ "": "All levels", Warning: "Warnings and errors", Error: "Errors" }}
        />
      </LiveList>
    </>
  );
}
