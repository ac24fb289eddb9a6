import type { VNode } from "preact";
import { choicesOf } from "../core/fields";
import { count, plural } from "../core/format";
import { readForEdit } from "../core/http";
import { type Loaded, useApi } from "../core/load";
import { linkWith, type Place, setParams, withParams } from "../core/location";
import { may } from "../core/session";
import { roost } from "../core/shell";
import { Affected } from "../parts/affected";
import { Button, Search, Select } from "../parts/controls";
import { confirmButton, editorButton } from "../parts/editor";
import { Card, type Content, Empty, Heading, Tabs } from "../parts/layout";
import { copyButton, remove } from "../parts/overlay";
import { Table } from "../parts/table";
import { code, soft, wholeWords } from "../parts/values";
import type { AlarmRule } from "../schemas";
import { coverageCell, ruleRoute } from "./alarms/coverage";
import { OpenAlarms, PastAlarms, severityBadge } from "./alarms/list";
import { Mutes, muteEditor } from "./alarms/mutes";
import { withNotification } from "./alarms/notification";
import { ruleEditor } from "./alarms/rule";

const SEVERITIES = { "": "Any severity", critical: "Critical", warning: "Warning" };
const STATES = { "": "Any state", false: "Unacknowledged", true: "Acknowledged" };

const buttons = (rule: AlarmRule): Content => [
  editorButton("Edit", `Edit ${rule.name}`, async () => ruleEditor(...(await readForEdit<AlarmRule>(ruleRoute(rule.name))))),
  may("write-twins") && editorButton("Mute", `Mute ${rule.name}`, () => muteEditor([{ rule: rule.name }])),
  confirmButton(
    "Delete",
    rule.name,
    <>
      <Affected devices={rule.matchedDevices} />
      The rule stops watching them, which ends {plural(rule.openAlarms, "open alarm")}.
    </>,
    roost("alarm rule delete", [rule.name]),
    () => remove(ruleRoute(rule.name)),
  ),
];

const trigger = (rule: AlarmRule): Content => (
  <>
    {code(wholeWords(rule.raiseWhen ?? rule.field ?? ""))}
    {rule.raiseWhen ? rule.for && ` for ${rule.for}` : ` silent for ${rule.silentFor}`}
    {rule.per && <div class="soft">per {code(wholeWords(rule.per))}</div>}
    {rule.clearWhen && <div class="soft">until {code(wholeWords(rule.clearWhen))}</div>}
  </>
);

const watched = ({ targetCondition }: AlarmRule): Content =>
  targetCondition ? code(wholeWords(targetCondition)) : soft("all devices");

const Rules = ({ rules }: { rules: Loaded<AlarmRule[]> }): VNode => (
  <Card title="Rules">
    <Table
      label="Alarm rules"
      stacked
      rows={rules}
      rowKey={(rule) => rule.name}
      empty={
        <Empty title="No alarm rules yet">
          A rule raises an alarm for each device whose values meet a condition, or that sends nothing for a set time.
        </Empty>
      }
      columns={[
        ["Rule", (rule) => <a href={linkWith({ rule: rule.name })}>{wholeWords(rule.name)}</a>, "wrap"],
        ["Raised when", trigger, "wrap"],
        ["Watches", watched, "wrap"],
        ["Severity", severityBadge],
        ["Devices", (rule) => count(rule.matchedDevices), "number"],
        ["Judged", coverageCell],
        ["Open", (rule) => <b class={rule.openAlarms ? "bad" : ""}>{count(rule.openAlarms)}</b>, "number"],
        may("write-configurations") && ["Actions", buttons, "actions"],
      ]}
    />
  </Card>
);

export function Alarms({ params: { tab, q, rule, device, severity, acknowledged } }: Place): VNode {
  const hasRules = may("read-twins");
  const rules = useApi<AlarmRule[]>(hasRules && "/alarms/rules");
  const filter = { rule, device, devicePrefix: q };
  const isFiltered = Boolean(q || rule || device || severity || acknowledged);
  // The history also has the alarms of deleted rules.
  const names = [...(rules.data?.map(({ name }) => name) ?? []), ...(rule ? [rule] : [])];
  const filters = (
    <div class="bar filters">
      <Search name="q" label="Start of a device id" />
      {device && <Button onClick={() => setParams({ device: "" })}>Show all devices</Button>}
      {(hasRules || rule) && <Select name="rule" label="Rule" choices={{ "": "All rules", ...choicesOf(names) }} />}
      {tab !== "history" && (
        <>
          <Select name="severity" label="Severity of alarms" choices={SEVERITIES} />
          <Select name="acknowledged" label="Acknowledgement" choices={STATES} />
        </>
      )}
    </div>
  );
  return (
    <>
      <Heading
        title="Alarms"
        note="Devices whose values are out of bounds, or that have gone silent."
        actions={
          may("write-configurations") &&
          editorButton("New rule", "New alarm rule", () => withNotification(ruleEditor()), "primary")
        }
      />
      <Tabs
        look="tabs"
        choices={{ "": "Now", history: "History" }}
        current={tab}
        link={(name) => withParams("#/alarms", { tab: name, q, rule, device })}
      />
      {tab === "history" ? (
        <Card
          title="Past alarms"
          note="The one that ended last is on top"
          actions={!q && copyButton("Copy command", () => roost("alarm history", [], { rule, device }))}
        >
          {filters}
          <PastAlarms
            filter={filter}
            hasDevice
            empty={<Empty title={isFiltered ? "No past alarm matches" : "No past alarms"} />}
          />
        </Card>
      ) : (
        <>
          <Card title="Open alarms" note="An acknowledged alarm stays open until its cause is gone">
            {filters}
            <OpenAlarms
              filter={{ ...filter, severity, acknowledged }}
              hasDevice
              empty={<Empty title={isFiltered ? "No open alarm matches" : "No open alarms"} />}
            />
          </Card>
          <Mutes />
          {hasRules && <Rules rules={rules} />}
        </>
      )}
    </>
  );
}
