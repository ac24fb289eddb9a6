// The devices that a rule cannot judge, and those that met it before it existed.
import type { VNode } from "preact";
import { count, plural } from "../../core/format";
import { api, PAGE_SIZE } from "../../core/http";
import { usePages } from "../../core/load";
import { encode, withParams } from "../../core/location";
import { may } from "../../core/session";
import { roost } from "../../core/shell";
import { Button } from "../../parts/controls";
import { openEditor } from "../../parts/editor";
import { type Content, Empty } from "../../parts/layout";
import { show } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { ago, soft } from "../../parts/values";
import type { AlarmCoverage, AlarmRule, UnjudgedPage } from "../../schemas";
import { source } from "./list";

export const ruleRoute = (name = ""): string => `/alarms/rules/${encode(name)}`;

export const judgedDevices = ({ judgedDevices: judged, unjudgedDevices, complete }: AlarmCoverage): string =>
  `${count(judged)} of ${plural(judged + unjudgedDevices, "device")}${complete ? "" : " so far"}`;

/** Offers to raise alarms for the devices that already meet a rule, if there are any. */
export function offerToRaise({ name, coverage, warnings }: AlarmRule): void {
  if (!coverage?.meetingDevices) return;
  openEditor("Raise alarms now?", {
    submit: "Raise alarms",
    done: "The alarms are raised",
    intro: `The rule ${name} is saved, and the last message of ${plural(coverage.meetingDevices, "device")} already meets it. If you go back, only new messages raise alarms.`,
    command: () => roost("alarm raise", [name]),
    // The warnings about the rule stay on the page.
    run: () => api(`${ruleRoute(name)}/raise`, { method: "POST" }).then(() => ({ warnings })),
  });
}

const Unjudged = ({ name }: { name: string }): VNode => (
  <div class="card">
    <Table
      label="Devices not judged"
      stacked
      rows={usePages(name, async (cursor) => {
        const page = await api<UnjudgedPage>(withParams(`${ruleRoute(name)}/unjudged`, { max: PAGE_SIZE, cursor }));
        return { rows: page.devices, next: page.cursor };
      })}
      empty={<Empty title="The rule judges all its devices" />}
      columns={[
        ["Device", source, "capped narrow"],
        ["Cause", ({ detail, time }) => [detail, " ", time && soft(ago(time))], "wrap"],
      ]}
    />
  </div>
);

export function coverageCell(rule: AlarmRule): Content {
  const { name, coverage } = rule;
  if (!coverage) return undefined;
  const list = (): void => show(`Devices that ${name} cannot judge`, <Unjudged name={name} />);
  return (
    <>
      {count(coverage.judgedDevices)}
      {!coverage.complete && soft(" so far")}
      {coverage.unjudgedDevices > 0 && (
        <Button look={coverage.faultyDevices ? "danger" : ""} onClick={list}>
          {count(coverage.unjudgedDevices)} not judged
        </Button>
      )}
      {coverage.meetingDevices > 0 && may("write-configurations") && (
        <Button onClick={() => offerToRaise(rule)}>Raise for {count(coverage.meetingDevices)}</Button>
      )}
    </>
  );
}
