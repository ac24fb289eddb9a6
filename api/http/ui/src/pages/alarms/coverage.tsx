// The devices that a rule cannot judge, and those that met it before it existed.
import type { VNode } from "preact";
import { readsField } from "../../core/field-name";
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
import type { AlarmCoverage, AlarmRule, FleetField, UnjudgedPage } from "../../schemas";
import { lastKey, withoutPositions } from "../device/fields";
import { source } from "./list";

const MOST_NAMED_PATHS = 5;

export const ruleRoute = (name = ""): string => `/alarms/rules/${encode(name)}`;

export const judgedDevices = ({ judgedDevices: judged, unjudgedDevices, complete }: AlarmCoverage): string =>
  `${count(judged)} of ${plural(judged + unjudgedDevices, "device")}${complete ? "" : " so far"}`;

/** Returns a warning if a rule leaves devices unjudged, and its devices send its field's last key under other paths. */
export async function otherPaths({ coverage, raiseWhen, field, targetCondition }: AlarmRule): Promise<string[]> {
  if (!coverage?.unjudgedDevices) return [];
  // The rule is saved already, and saving needs no right to read events.
  const known = await api<FleetField[]>(withParams("/fleet/fields", { where: targetCondition })).catch(() => []);
  const names = withoutPositions(known).map(({ name }) => name);
  const read = names.filter((name) => name === field || readsField(raiseWhen ?? field ?? "", name));
  const others = names.filter((name) => !read.includes(name) && read.map(lastKey).includes(lastKey(name)));
  if (!others.length) return [];
  const more = others.length > MOST_NAMED_PATHS ? ` and ${count(others.length - MOST_NAMED_PATHS)} more` : "";
  const paths = others.slice(0, MOST_NAMED_PATHS).join(", ") + more;
  return [`The rule judges ${judgedDevices(coverage)}. It does not read these fields of the same name: ${paths}`];
}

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
