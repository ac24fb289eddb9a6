// The columns of the Fleet page, and the form that chooses them.
import { readsField, shortName, splitName } from "../../core/field-name";
import { toList } from "../../core/fields";
import { cell, NONE } from "../../core/format";
import { setParams, withParams } from "../../core/location";
import { roost } from "../../core/shell";
import { createPreference } from "../../core/store";
import type { Fields } from "../../parts/controls";
import type { EditorProps } from "../../parts/editor";
import type { Input } from "../../parts/input";
import type { Content } from "../../parts/layout";
import type { Column } from "../../parts/table";
import { ago, badge, device, soft } from "../../parts/values";
import type { Alarm, AlarmRule, FleetDevice, FleetField } from "../../schemas";
import { isMetadata, withoutPositions } from "../device/fields";

const DEFAULT_COLUMNS = 5;
const MOST_COLUMNS = 16;

/** The columns that were last chosen, one a line. */
export const chosenColumns = createPreference("fleet-columns");

/**
 * Returns the fields that rules read, then other numbers, and metadata last. Within each group, a topic's second field
 * counts half its devices, its third a third, and so on, so that each kind of device gets a column.
 */
export function defaultFields(known: FleetField[], rules: AlarmRule[]): string[] {
  const rank = ({ name, numeric }: FleetField): number => {
    if (rules.some(({ raiseWhen, field }) => name === field || readsField(raiseWhen ?? field ?? "", name))) return 0;
    return isMetadata(name) ? 3 : numeric ? 1 : 2;
  };
  const ranked = withoutPositions(known).map((field) => ({ ...field, rank: rank(field) }));
  return [...Map.groupBy(ranked, ({ name, rank }) => `${rank} ${splitName(name)[1]}`).values()]
    .flatMap((fields) => fields.map((field, index) => ({ ...field, weight: field.devices / (index + 1) })))
    .sort((a, b) => a.rank - b.rank || b.weight - a.weight)
    .slice(0, DEFAULT_COLUMNS)
    .map(({ name }) => name);
}

export function columnsEditor(shown: string[], known: FleetField[]): EditorProps {
  const names = [...new Set([...shown, ...withoutPositions(known).map(({ name }) => name)])];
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
    command: (values) => roost("fleet", [], { field: chosen(values) }),
    async run(values) {
      if (chosen(values).length > MOST_COLUMNS) throw new Error(`Choose at most ${MOST_COLUMNS} fields`);
      chosenColumns.set(chosen(values).join("\n"));
      setParams({ fields: chosenColumns.value });
    },
  };
}

/** `alarms` may be those of any devices. They tell which are muted. */
export function alarmCount(row?: FleetDevice, alarms: Alarm[] = []): Content {
  if (!row?.openAlarms) return undefined;
  const { deviceId, openAlarms, criticalAlarms, unacknowledgedAlarms } = row;
  const text = criticalAlarms === openAlarms ? "critical" : `open${criticalAlarms ? `, ${criticalAlarms} critical` : ""}`;
  const muted = alarms.filter((alarm) => alarm.deviceId === deviceId && alarm.mutedUntil).length;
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

function valueCell({ values }: FleetDevice, name: string): Content {
  const latest = values[name];
  if (!latest?.time) return <span class="soft absent">{NONE}</span>;
  return (
    <>
      <b>{cell(latest.value)}</b> <small>{soft(["· ", ago(latest.time)])}</small>
    </>
  );
}

export const fleetColumns = (fields: string[], alarms: Alarm[]): Column<FleetDevice>[] => [
  ["Device", (row) => device(row.deviceId), "id", "deviceId"],
  ["Alarms", (row) => alarmCount(row, alarms), "", "alarms"],
  ...fields.map(
    (name): Column<FleetDevice> => [
      shortName(name, fields),
      (row) => valueCell(row, name),
      "capped reading",
      `values.${name}`,
    ],
  ),
  ["Last message", (row) => ago(row.lastMessageTime), "minor", "lastMessageTime"],
];
