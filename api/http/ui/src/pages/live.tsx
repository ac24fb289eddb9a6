import type { VNode } from "preact";
import type { Place } from "../core/location";
import { Search, Select } from "../parts/controls";
import { Empty, Heading } from "../parts/layout";
import { flags } from "../core/shell";
import { LiveList } from "../parts/live-list";
import { eventColumns, useEvents } from "../parts/telemetry";

const SOURCES = {
  "": "All sources",
  Telemetry: "Telemetry",
  twinChangeEvents: "Twin changes",
  deviceLifecycleEvents: "Lifecycle",
  deviceConnectionStateEvents: "Connections",
  deviceJobLifecycleEvents: "Jobs",
  digitalTwinChangeEvents: "Digital twins",
  deviceStreamEvents: "Tunnels",
  deviceAlarmEvents: "Alarms",
};

export function Live({ params: { device, source, text, last } }: Place): VNode {
  const stream = useEvents({ device, source, text, last });
  const empty = <Empty title="Waiting for events">They appear here as soon as the hub has stored them.</Empty>;
  return (
    <>
      <Heading title="Live" note="The events of all partitions, as they are stored." />
      <LiveList
        label="Events"
        stream={stream}
        columns={eventColumns(true)}
        empty={empty}
        command={`roost monitor-events${flags({ device, source, text })}`}
      >
        <Search name="device" label="Device id" />
        <Search name="text" label="Text in body or properties" />
        <Select name="source" label="Source" choices={SOURCES} />
        <Select
          name="last"
          label="Start"
          choices={{ "": "From now", 100: "With the last 100", 500: "With the last 500" }}
        />
      </LiveList>
    </>
  );
}
