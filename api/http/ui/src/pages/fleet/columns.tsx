// The columns of the Fleet page, and the form that chooses them.
import { DEVICE_ID, measurementIn, measurementOperand, readsField, shortName, splitName } from "../../core/field-name";
import { toList } from "../../core/fields";
import { cell, clock, NONE } from "../../core/format";
import { place, setParams, withParams } from "../../core/location";
import { displayValue } from "../../core/measurements";
import { roost } from "../../core/shell";
import { createPreference } from "../../core/store";
import type { Fields } from "../../parts/controls";
import type { EditorProps } from "../../parts/editor";
import { Icon } from "../../parts/icon";
import type { Input } from "../../parts/input";
import type { Content } from "../../parts/layout";
import type { Column } from "../../parts/table";
import { ago, badge, labelled, soft } from "../../parts/values";
import type { Alarm, AlarmMute, AlarmRule, FleetDevice, FleetField, FleetValue } from "../../schemas";
import { severityTone } from "../alarms/list";
import { mutedBadge } from "../alarms/mutes";
import { isMetadata, withoutPositions } from "../device/fields";
import { MOST_COLUMNS, sortKey, valueIn } from "./query";

export const DEFAULT_COLUMNS = 5;

/** The columns that were last chosen, one a line. */
export const chosenColumns = createPreference("fleet-columns");

/** Shows a new measurement first. The default columns need no change, because they are the measurements. */
export function addColumn(name: string): void {
  const added = (columns = ""): string =>
    columns && [measurementOperand(name), ...columns.split("\n")].slice(0, MOST_COLUMNS).join("\n");
  chosenColumns.set(added(chosenColumns.value));
  if (place.value.params.fields) setParams({ fields: added(place.value.params.fields) });
}

/**
 * Returns the fields that rules read, then numbers that vary, and metadata last. Within each group, a topic's second
 * field counts half its devices, its third a third, and so on, so that each kind of device gets a column.
 */
export function defaultFields(known: FleetField[], rules: AlarmRule[]): string[] {
  const rank = ({ name, numeric, varies }: FleetField): number => {
    if (rules.some(({ raiseWhen, field }) => name === field || readsField(raiseWhen ?? field ?? "", name))) return 0;
    return isMetadata(name) ? 4 : !numeric ? 3 : varies ? 1 : 2;
  };
  const all = withoutPositions(known).map((field) => ({ ...field, rank: rank(field) }));
  // A gateway repeats its fields under a topic for each sensor, and would take all columns.
  const ranked = [...Map.groupBy(all, ({ name }) => splitName(name)[0]).values()].flatMap((fields) =>
    fields.filter(({ rank, devices }, index) => index === 0 || rank === 0 || devices > 1),
  );
  return [...Map.groupBy(ranked, ({ name, rank }) => `${rank} ${splitName(name)[1]}`).values()]
    .flatMap((fields) => fields.map((field, index) => ({ ...field, weight: field.devices / (index + 1) })))
    .sort((a, b) => a.rank - b.rank || b.weight - a.weight)
    .slice(0, DEFAULT_COLUMNS)
    .map(({ name }) => name);
}

export function columnsEditor(shown: string[], measured: string[], known: FleetField[]): EditorProps {
  const names = [...new Set([...shown, ...measured, ...withoutPositions(known).map(({ name }) => name)])];
  const chosen = (values: Fields): string[] => [
    ...names.filter((_, index) => values[index]),
    ...toList(values.others, "\n"),
  ];
  // A ticked field is never hidden, because a hidden one would not be chosen.
  const checkbox = (values: Fields, label: string, index: number): Input | false => {
    const matches = label.toLowerCase().includes(values.search?.trim().toLowerCase() ?? "");
    return (matches || index in values) && { name: `${index}`, label, type: "checkbox", half: true };
  };
  return {
    submit: "Apply",
    initial: Object.fromEntries(shown.map((_, index) => [index, "on"])),
    inputs: (values) => [
      { name: "search", label: "Search", hint: "This browser remembers your choice. Choose nothing for the default." },
      ...names.map((label, index) => checkbox(values, label, index)),
      { name: "others", label: "Other fields, one a line", type: "lines" },
    ],
    command: (values) =>
      roost("fleet", [], {
        measurement: chosen(values).flatMap((column) => measurementIn(column) ?? []),
        field: chosen(values).filter((column) => !measurementIn(column)),
      }),
    async run(values) {
      if (chosen(values).length > MOST_COLUMNS) throw new Error(`Choose at most ${MOST_COLUMNS} fields`);
      chosenColumns.set(chosen(values).join("\n"));
      setParams({ fields: chosenColumns.value });
    },
  };
}

const alarmsOf = ({ deviceId, sensor }: FleetDevice, alarms: Alarm[]): Alarm[] =>
  alarms.filter((alarm) => alarm.deviceId === deviceId && (!sensor || !alarm.sensor || alarm.sensor === sensor));

/** `alarms` may be those of any devices. They tell which are muted. */
export function alarmCount(row?: FleetDevice, alarms: Alarm[] = []): Content {
  if (!row?.openAlarms) return undefined;
  const { deviceId, openAlarms, criticalAlarms, unacknowledgedAlarms } = row;
  const text = criticalAlarms === openAlarms ? "critical" : `open${criticalAlarms ? `, ${criticalAlarms} critical` : ""}`;
  const muted = alarmsOf(row, alarms).filter((alarm) => alarm.mutedUntil).length;
  const handled = (number: number, state: string): Content =>
    number > 0 && [" ", badge(number < openAlarms ? `${number} ${state}` : state)];
  return (
    <>
      <a href={withParams("#/alarms", { device: deviceId })}>
        {badge(`${openAlarms} ${text}`, criticalAlarms ? "bad" : "warn")}
      </a>
      {handled(openAlarms - unacknowledgedAlarms, "acknowledged")}
      {handled(muted, "muted")}
    </>
  );
}

/** Says that the newest reading of a measurement is not the value that is shown as the latest. */
export const invalidMark = (name: string, latest?: FleetValue, sensor?: string | null): Content =>
  latest?.invalidTime && (
    <small class="invalid warn" title={`At ${clock(latest.invalidTime)}, ${name} ${latest.invalidCause}`}>
      A newer reading{sensor && ` of ${sensor}`} is invalid
    </small>
  );

/** Shows a value, and marks it if an open alarm of its sensor reads it, or if a newer reading is invalid. */
function valueCell(row: FleetDevice, name: string, alarms: Alarm[]): Content {
  const latest = valueIn(row, name);
  if (!latest?.time) return <span class="soft absent">{NONE}</span>;
  const column = name.replaceAll(DEVICE_ID, () => row.deviceId);
  const severities = alarmsOf(row, alarms)
    .filter(({ sensor }) => (sensor ?? "") === (row.sensor ?? ""))
    .filter(({ values }) => readsField(Object.keys(values ?? {}).join(" "), column, row.deviceId))
    .map(({ severity }) => severity);
  const tone = severities.length ? severityTone(severities.includes("critical") ? "critical" : "warning") : undefined;
  return (
    <>
      <b class={tone} title={cell(latest.value) + (tone ? ", with an open alarm" : "")}>
        {tone && <Icon name={tone} />}
        {displayValue(name, latest.value)}
      </b>{" "}
      <small>{soft(["· ", ago(latest.time)])}</small>
      {invalidMark(measurementIn(name) ?? name, latest)}
    </>
  );
}

type Columns = (Column<FleetDevice> | false)[];

export const fleetColumns = (
  fields: string[],
  alarms: Alarm[] = [],
  mutes: AlarmMute[] = [],
  hasSensors = false,
): Columns => [
  ["Device", (row) => labelled(row.deviceId, row.label), "id", "deviceId"],
  hasSensors && ["Sensor", (row) => row.sensor && <span title={row.sensor}>{row.sensor}</span>, "capped narrow"],
  ["Alarms", (row) => alarmCount(row, alarms) ?? mutedBadge(mutes, row.deviceId, row.sensor), "", "alarms"],
  ...fields.map(
    (name): Column<FleetDevice> => [
      shortName(name, fields),
      (row) => valueCell(row, name, alarms),
      "capped reading",
      sortKey(name),
    ],
  ),
  ["Last message", (row) => ago(row.lastMessageTime), "minor", "lastMessageTime"],
];
