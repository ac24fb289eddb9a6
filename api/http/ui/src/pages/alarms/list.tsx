// Open and past alarms as tables.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { mayAll, mayOwn, useOwners } from "../../core/customers";
import { measurementIn, splitName, windowIn } from "../../core/field-name";
import { clock, count, duration, plural } from "../../core/format";
import { apiExact, PAGE_SIZE } from "../../core/http";
import { type Paged, usePages } from "../../core/load";
import { type Params, withParams } from "../../core/location";
import { displayValue, useMeasurements } from "../../core/measurements";
import { Button } from "../../parts/controls";
import { type Content, Empty } from "../../parts/layout";
import { notifyFailure } from "../../parts/overlay";
import { rowCheckbox, SelectionActions, useSelected } from "../../parts/selection";
import { type Column, Table } from "../../parts/table";
import { ago, at, badge, code, labelled, soft, wholeWords } from "../../parts/values";
import type { Alarm, AlarmPage } from "../../schemas";
import { useLabels } from "../fleet/query";
import { acknowledgeButton, alarmButtons } from "./actions";

/** The most alarms on a page of the hub, and in one request that acts on them. */
export const MOST_ALARMS = 1000;

const REASONS = new Map([
  ["messageReceived", "A message arrived"],
  ["conditionCleared", "The value is normal again"],
  ["clearedManually", "Cleared"],
  ["expired", "No further message met the condition"],
  ["deviceDisabled", "The device was disabled"],
  ["deviceDeleted", "The device was deleted"],
  ["handedOver", "The device was handed over to another customer"],
  ["noLongerMatched", "The rule no longer watches the device"],
  ["ruleChanged", "The rule was changed"],
  ["measurementChanged", "The measurement or a decoder was changed"],
  ["ruleDeleted", "The rule was deleted"],
]);

export const severityTone = (severity?: string): "bad" | "warn" => (severity === "critical" ? "bad" : "warn");
export const severityBadge = ({ severity }: { severity?: string }): VNode =>
  badge(severity ?? "warning", severityTone(severity));

/** A device, and its sensor if the rule tells them apart. */
export const source = ({ deviceId, sensor }: Pick<Alarm, "deviceId" | "sensor">, label?: string | null): Content => (
  <>
    {labelled(deviceId, label)}
    {sensor && <div title={sensor}>Sensor {sensor}</div>}
  </>
);

function fieldLabel(operand: string, id: string): string {
  const window = windowIn(operand);
  if (window) return `${window.aggregate} ${window.name} over ${window.length}`;
  const field = operand.replace(/^\$body\./, "").replace(/^field\('(.*)'\)$/, (_, name) => splitName(name, id)[0]);
  return measurementIn(operand) ?? field;
}

/** Leaves out the device and the sensor, which stand beside the values. */
const valuesOf = (values: Alarm["values"] = {}): [string, unknown][] =>
  Object.entries(values).filter(([name]) => !["$connectionDeviceId", "$sensor"].includes(name));

const pairs = (id: string, values: Alarm["values"], unit?: string): string =>
  valuesOf(values)
    .map(([name, value]) => `${fieldLabel(name, id)} = ${displayValue(name, value, unit)}`)
    .join(", ");

/** The values that raised an alarm, or the start of the silence. */
export function cause(alarm: Alarm): Content {
  const { deviceId, raiseWhen, values, unit, field, lastMessageTime, sensorTime } = alarm;
  // The history that release 0.7 has stored has the time of the message that ended the silence.
  if (!raiseWhen && (lastMessageTime ?? "") > alarm.since) return "Silent";
  const since = lastMessageTime ? `since ${clock(lastMessageTime)}` : "yet";
  if (field) return `No ${fieldLabel(field, deviceId)} ${since}`;
  if (!raiseWhen) return lastMessageTime ? `Silent ${since}` : "No message yet";
  return (
    <span title={raiseWhen}>
      {code(wholeWords(pairs(deviceId, values, unit) || raiseWhen))}
      {sensorTime && soft(` measured at ${clock(sensorTime)}`)}
    </span>
  );
}

/** A single value needs no name, because the cause beside it has one. */
function latest({ deviceId, latestValues, latestTime }: Alarm): Content {
  const [first, ...others] = valuesOf(latestValues);
  const text = first && !others.length ? displayValue(...first) : pairs(deviceId, latestValues);
  return text && [code(wholeWords(text)), soft([" · ", ago(latestTime)])];
}

const mayHandle = ({ deviceId }: Alarm): boolean => mayOwn("write-twins", deviceId);

/** Says who has acknowledged an alarm. An open one that nobody has gets a button. */
export function acknowledgement(alarm: Alarm): Content {
  const { acknowledgedBy, acknowledgedTime, clearedTime } = alarm;
  if (acknowledgedTime) return soft(["Acknowledged by ", acknowledgedBy, ", ", ago(acknowledgedTime)]);
  return clearedTime || !mayHandle(alarm) ? soft("Not acknowledged") : acknowledgeButton([alarm]);
}

export const muteBadge = ({ mutedUntil }: Alarm): Content => mutedUntil && badge(`muted until ${clock(mutedUntil)}`);

const handling = (alarm: Alarm): Content => (
  <>
    {acknowledgement(alarm)} {muteBadge(alarm)}
    {alarm.notes?.map(({ text, by, time }, index) => (
      <div key={index}>
        “{text}” {soft([by, ", ", ago(time)])}
      </div>
    ))}
  </>
);

export function useAlarms(route: string | false, filter: Params): Paged<Alarm> {
  useMeasurements();
  return usePages(route && withParams(route, filter), async (cursor) => {
    const page = await apiExact<AlarmPage>(withParams(route as string, { max: PAGE_SIZE, ...filter, cursor }));
    return { rows: page.alarms, next: page.cursor, total: page.total };
  });
}

interface Props {
  filter: Params;
  hasDevice?: boolean;
  empty: Content;
}

const keyOf = ({ deviceId, rule, since, sensor }: Alarm): string => `${deviceId} ${rule} ${since} ${sensor}`;
const nameOf = ({ deviceId, rule, sensor }: Alarm): string => `${rule} of ${deviceId} ${sensor ?? ""}`.trim();
const ruleLink = ({ rule }: Alarm): VNode => <a href={withParams("#/alarms", { rule })}>{wholeWords(rule)}</a>;

export function useSourceColumn(hasDevice: boolean, alarms: Alarm[] = []): Column<Alarm> | false {
  const labelOf = useLabels(hasDevice ? alarms : []);
  return hasDevice
    ? ["Device", (alarm) => source(alarm, labelOf(alarm.deviceId)), "capped narrow"]
    : alarms.some((alarm) => alarm.sensor) && ["Sensor", (alarm) => alarm.sensor, "wrap"];
}

export function OpenAlarms({ filter, hasDevice = false, empty }: Props): VNode {
  const rows = useAlarms("/alarms", { ...filter, order: "urgency", latest: "true" });
  const alarms = rows.data ?? [];
  useOwners(alarms.map((alarm) => alarm.deviceId));
  const sourceColumn = useSourceColumn(hasDevice, alarms);
  const [keys, onChange] = useSelected(JSON.stringify(filter));
  const query = withParams("/alarms", { ...filter, order: "urgency", max: MOST_ALARMS });
  const [matches, setMatches] = useState({ query, alarms: [] as Alarm[] });
  const known = [...(matches.query === query ? matches.alarms : []), ...alarms];
  const byKey = new Map(known.map((alarm) => [keyOf(alarm), alarm]));
  const selected = keys.flatMap((key) => byKey.get(key) ?? []);
  const selection = { ids: selected.map(keyOf), shown: alarms.filter(mayHandle).map(keyOf), onChange };
  const selectMatches = async (): Promise<void> => {
    const page = await apiExact<AlarmPage>(query);
    setMatches({ query, alarms: page.alarms });
    onChange(page.alarms.map(keyOf));
  };
  const matching = rows.total ?? 0;
  const selectAll = mayAll("write-twins") && matching > alarms.length && (
    <Button onClick={() => selectMatches().catch(notifyFailure)}>
      Select {matching > MOST_ALARMS ? `the first ${count(MOST_ALARMS)}` : `all ${count(matching)}`} matches
    </Button>
  );
  const canSelect = selection.shown.length > 0;
  const checkbox = (alarm: Alarm): Content => mayHandle(alarm) && rowCheckbox(selection, keyOf(alarm), nameOf(alarm));
  const total = rows.total ? `${plural(rows.total, "alarm")}. ` : "";
  return (
    <>
      {canSelect && (
        <SelectionActions
          {...selection}
          noun="alarm"
          hint={`${total}Select to acknowledge, mute or clear`}
          selectAll={selectAll}
        >
          {selected.length > 0 && alarmButtons(selected, () => onChange([]))}
        </SelectionActions>
      )}
      <Table
        label="Open alarms"
        stacked
        rows={rows}
        rowKey={keyOf}
        empty={empty}
        columns={[
          canSelect && ["Selected", checkbox, "pick"],
          sourceColumn,
          ["Rule", ruleLink, "wrap"],
          ["Severity", severityBadge],
          ["Raised", (alarm) => ago(alarm.since)],
          ["Cause", cause, "wrap"],
          alarms.some((alarm) => alarm.latestValues) && ["Latest", latest, "wrap"],
          ["Handling", handling, "wrap untitled"],
        ]}
      />
    </>
  );
}

const end = ({ reason, clearedBy }: Alarm): Content => [
  REASONS.get(reason ?? "") ?? reason,
  clearedBy && ` by ${clearedBy}`,
];

const lasted = ({ since, clearedTime }: Alarm): string =>
  duration((Date.parse(clearedTime ?? since) - Date.parse(since)) / 1000);

export function PastAlarms({ filter, hasDevice = false, empty }: Props): VNode {
  const rows = useAlarms("/alarms/history", filter);
  const sourceColumn = useSourceColumn(hasDevice, rows.data);
  return (
    <Table
      label="Past alarms"
      stacked
      rows={rows}
      empty={rows.forward ? <Empty title="No alarms found so far">The next page searches further back.</Empty> : empty}
      columns={[
        sourceColumn,
        ["Rule", (alarm) => wholeWords(alarm.rule), "wrap"],
        ["Severity", severityBadge],
        ["Raised", (alarm) => at(alarm.since)],
        ["Lasted", lasted, "number"],
        ["Cause", cause, "wrap"],
        ["End", end, "wrap"],
        ["Handling", handling, "wrap untitled"],
      ]}
    />
  );
}
