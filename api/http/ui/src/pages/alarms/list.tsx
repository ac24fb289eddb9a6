// Open and past alarms as tables.
import type { VNode } from "preact";
import { cell, clock, duration } from "../../core/format";
import { apiExact, PAGE_SIZE } from "../../core/http";
import { type Paged, usePages } from "../../core/load";
import { encode, type Params, withParams } from "../../core/location";
import { may } from "../../core/session";
import { type Content, Empty } from "../../parts/layout";
import { action } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { ago, at, badge, code, device, soft, wholeWords } from "../../parts/values";
import type { Alarm, AlarmPage } from "../../schemas";

const REASONS = new Map([
  ["messageReceived", "A message arrived"],
  ["conditionCleared", "The value is normal again"],
  ["deviceDisabled", "The device was disabled"],
  ["deviceDeleted", "The device was deleted"],
  ["noLongerMatched", "The rule no longer watches the device"],
  ["ruleChanged", "The rule was changed"],
  ["ruleDeleted", "The rule was deleted"],
]);

export const severityTone = (severity?: string): "bad" | "warn" => (severity === "critical" ? "bad" : "warn");
export const severityBadge = ({ severity }: { severity?: string }): VNode =>
  badge(severity ?? "warning", severityTone(severity));

/** The values that raised an alarm, or the start of its device's silence. */
export function cause({ raiseWhen, values, lastMessageTime }: Alarm): Content {
  if (!raiseWhen) return lastMessageTime ? `Silent since ${clock(lastMessageTime)}` : "No message yet";
  const pairs = Object.entries(values ?? {}).map(
    ([name, value]) => `${name.replace(/^\$body\./, "")} = ${cell(value)}`,
  );
  return <span title={raiseWhen}>{code(wholeWords(pairs.join(", ") || raiseWhen))}</span>;
}

/** Says who has acknowledged an alarm. An open one that nobody has gets a button. */
export function acknowledgement(alarm: Alarm): Content {
  const { deviceId, rule, since, acknowledgedBy, acknowledgedTime, clearedTime } = alarm;
  if (acknowledgedTime) return soft(["by ", acknowledgedBy, ", ", ago(acknowledgedTime)]);
  if (clearedTime || !may("write-twins")) return soft("no");
  const route = `/alarms/rules/${encode(rule)}/devices/${encode(deviceId)}/acknowledge`;
  return action("Acknowledge", "The alarm is acknowledged", withParams(route, { since }));
}

export const useAlarms = (route: string | false, filter: Params): Paged<Alarm> =>
  usePages(route && withParams(route, filter), async (cursor) => {
    const page = await apiExact<AlarmPage>(withParams(route as string, { ...filter, max: PAGE_SIZE, cursor }));
    return { rows: page.alarms, next: page.cursor };
  });

interface Props {
  filter: Params;
  hasDevice?: boolean;
  empty: Content;
}

const keyOf = ({ deviceId, rule, since }: Alarm): string => `${deviceId} ${rule} ${since}`;
const ruleLink = ({ rule }: Alarm): VNode => <a href={withParams("#/alarms", { rule })}>{wholeWords(rule)}</a>;

export const OpenAlarms = ({ filter, hasDevice = false, empty }: Props): VNode => (
  <Table
    label="Open alarms"
    stacked
    rows={useAlarms("/alarms", filter)}
    rowKey={keyOf}
    empty={empty}
    columns={[
      hasDevice && ["Device", (alarm) => device(alarm.deviceId), "capped narrow"],
      ["Rule", ruleLink, "wrap"],
      ["Severity", severityBadge],
      ["Raised", (alarm) => ago(alarm.since)],
      ["Cause", cause, "wrap"],
      ["Acknowledged", acknowledgement, "wrap"],
    ]}
  />
);

const lasted = ({ since, clearedTime }: Alarm): string =>
  duration((Date.parse(clearedTime ?? since) - Date.parse(since)) / 1000);

export function PastAlarms({ filter, hasDevice = false, empty }: Props): VNode {
  const rows = useAlarms("/alarms/history", filter);
  return (
    <Table
      label="Past alarms"
      stacked
      rows={rows}
      empty={rows.forward ? <Empty title="No alarms found so far">The next page searches further back.</Empty> : empty}
      columns={[
        hasDevice && ["Device", (alarm) => device(alarm.deviceId), "capped narrow"],
        ["Rule", (alarm) => wholeWords(alarm.rule), "wrap"],
        ["Severity", severityBadge],
        ["Raised", (alarm) => at(alarm.since)],
        ["Lasted", lasted, "number"],
        ["Cause", cause, "wrap"],
        ["End", ({ reason }) => REASONS.get(reason ?? "") ?? reason, "wrap"],
        ["Acknowledged", acknowledgement, "wrap"],
      ]}
    />
  );
}
