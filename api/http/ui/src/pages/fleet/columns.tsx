// The columns of the Fleet page, and the form that chooses them.
import { shortName } from "../../core/field-name";
import { toList } from "../../core/fields";
import { cell, NONE } from "../../core/format";
import { setParams, withParams } from "../../core/location";
import { roost } from "../../core/shell";
import type { Fields } from "../../parts/controls";
import type { EditorProps } from "../../parts/editor";
import type { Input } from "../../parts/input";
import type { Content } from "../../parts/layout";
import type { Column } from "../../parts/table";
import { ago, badge, device, soft } from "../../parts/values";
import type { FleetDevice, FleetField } from "../../schemas";
import { withoutPositions } from "../device/fields";

const DEFAULT_COLUMNS = 5;
const MOST_COLUMNS = 16;
/** Fields that identify or count messages, and measure nothing. */
const METADATA = /(^|[./_])((message|device|sensor)?id|seq(uence)?|time(stamp)?|ts|sent(at)?|fcnt|fport|uptime)$/i;

/** Returns the most common fields, measurements first. */
export function defaultFields(known: FleetField[]): string[] {
  const rank = ({ name, numeric }: FleetField): number => (METADATA.test(name) ? 2 : Number(!numeric));
  return withoutPositions(known)
    .sort((a, b) => rank(a) - rank(b))
    .slice(0, DEFAULT_COLUMNS)
    .map(({ name }) => name);
}

export function columnsEditor(shown: string[], known: FleetField[]): EditorProps {
  const names = [...new Set([...shown, ...withoutPositions(known).map(({ name }) => name)])];
  const chosen = (values: Fields): string[] => [
    ...names.filter((_, index) => values[index]),
    ...toList(values.others, "\n"),
  ];
  return {
    submit: "Apply",
    initial: Object.fromEntries(shown.map((_, index) => [index, "on"])),
    inputs: [
      ...names.map((label, index): Input => ({ name: `${index}`, label, type: "checkbox", half: true })),
      { name: "others", label: "Other fields, one a line", type: "lines" },
    ],
    command: (values) => roost("fleet", [], { field: chosen(values) }),
    async run(values) {
      if (chosen(values).length > MOST_COLUMNS) throw new Error(`Choose at most ${MOST_COLUMNS} fields`);
      setParams({ fields: chosen(values).join("\n") });
    },
  };
}

export function alarmCount(row?: FleetDevice): Content {
  if (!row?.openAlarms) return undefined;
  const { deviceId, openAlarms, criticalAlarms } = row;
  const text = criticalAlarms === openAlarms ? "critical" : `open${criticalAlarms ? `, ${criticalAlarms} critical` : ""}`;
  return (
    <a href={withParams("#/alarms", { device: deviceId })}>
      {badge(`${openAlarms} ${text}`, criticalAlarms ? "bad" : "warn")}
    </a>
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

export const fleetColumns = (fields: string[]): Column<FleetDevice>[] => [
  ["Device", (row) => device(row.deviceId), "id", "deviceId"],
  ["Alarms", alarmCount, "", "alarms"],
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
