import type { VNode } from "preact";
import { count, plural } from "../core/format";
import { api, PAGE_SIZE } from "../core/http";
import { useApi, usePages } from "../core/load";
import { encode, linkWith, type Place, withParams } from "../core/location";
import { choicesOf } from "../core/fields";
import { may } from "../core/session";
import { roost } from "../core/shell";
import { Affected } from "../parts/affected";
import { Search, Select } from "../parts/controls";
import { confirmButton, type EditorProps, editorButton } from "../parts/editor";
import { Card, type Content, Empty, Heading } from "../parts/layout";
import { remove } from "../parts/overlay";
import { Table } from "../parts/table";
import { ago, code, device, soft } from "../parts/values";
import type { AlarmPage, AlarmRule } from "../schemas";

const route = (name = ""): string => `/alarms/rules/${encode(name)}`;

const edit = (stored?: AlarmRule): EditorProps => ({
  submit: stored ? "Save" : "Create",
  done: "The rule is saved",
  initial: { name: stored?.name, silentFor: stored?.silentFor ?? "15m", targetCondition: stored?.targetCondition },
  inputs: [
    { name: "name", label: "Name", required: true, half: true, disabled: Boolean(stored), refusal: /exists/ },
    { name: "silentFor", label: "Silent for", required: true, half: true, hint: "Such as 90s, 15m or 2h." },
    {
      name: "targetCondition",
      label: "Devices",
      placeholder: "tags.kind = 'meter'",
      hint: "A query condition. Leave it empty for all devices.",
    },
  ],
  command: ({ name, silentFor, targetCondition }) =>
    roost("alarm rule create", [name], { "silent-for": silentFor, where: targetCondition, replace: Boolean(stored) }),
  run: ({ name, silentFor, targetCondition }) =>
    api(route(name), {
      method: "PUT",
      headers: stored ? {} : { "if-none-match": "*" },
      body: { silentFor, targetCondition: targetCondition || undefined },
    }),
});

const buttons = (rule: AlarmRule): Content => [
  editorButton("Edit", `Edit ${rule.name}`, () => edit(rule)),
  confirmButton(
    "Delete",
    rule.name,
    <>
      <Affected devices={rule.matchedDevices} />
      The rule stops watching them, which ends {plural(rule.openAlarms, "open alarm")}.
    </>,
    roost("alarm rule delete", [rule.name]),
    () => remove(route(rule.name)),
  ),
];

export function Alarms({ params }: Place): VNode {
  const rules = useApi<AlarmRule[]>("/alarms/rules");
  const filter = { rule: params.rule, device: params.device, max: PAGE_SIZE };
  const alarms = usePages(withParams("/alarms", filter), async (cursor) => {
    const page = await api<AlarmPage>(withParams("/alarms", { ...filter, cursor }));
    return { rows: page.alarms, next: page.cursor };
  });
  const mayWrite = may("write-configurations");
  return (
    <>
      <Heading
        title="Alarms"
        note="Devices that have gone silent."
        actions={mayWrite && editorButton("New rule", "New alarm rule", edit, "primary")}
      />
      <Card title="Rules">
        <Table
          label="Alarm rules"
          rows={rules}
          rowKey={(rule) => rule.name}
          empty={
            <Empty title="No alarm rules yet">
              A rule raises an alarm for each device that sends nothing for a set time.
            </Empty>
          }
          columns={[
            ["Rule", (rule) => <a href={linkWith({ rule: rule.name })}>{rule.name}</a>],
            ["Silent for", (rule) => rule.silentFor],
            [
              "Condition",
              (rule) => (rule.targetCondition ? code(rule.targetCondition) : soft("all devices")),
              "clip minor",
            ],
            ["Devices", (rule) => count(rule.matchedDevices), "number minor"],
            ["Open", (rule) => <b class={rule.openAlarms ? "bad" : ""}>{count(rule.openAlarms)}</b>, "number"],
            mayWrite && ["Actions", buttons, "actions"],
          ]}
        />
      </Card>
      <Card title="Open alarms" note="An alarm ends with the device's next message">
        <div class="bar">
          <Search name="device" label="Device id" />
          <Select
            name="rule"
            label="Rule"
            choices={{ "": "All rules", ...choicesOf(rules.data?.map((rule) => rule.name) ?? []) }}
          />
        </div>
        <Table
          label="Open alarms"
          rows={alarms}
          empty={<Empty title={params.rule || params.device ? "No open alarm matches" : "No open alarms"} />}
          columns={[
            ["Device", (alarm) => device(alarm.deviceId), "wide"],
            ["Rule", (alarm) => alarm.rule],
            ["Last message", (alarm) => (alarm.lastMessageTime ? ago(alarm.lastMessageTime) : soft("never"))],
            ["Raised", (alarm) => ago(alarm.since), "minor"],
          ]}
        />
      </Card>
    </>
  );
}
