// The latest values and open alarms of all devices. The page's address holds the whole view.
import type { VNode } from "preact";
import { mayOwn, useOwners } from "../core/customers";
import { measurementIn, measurementOperand, shortName } from "../core/field-name";
import { toList } from "../core/fields";
import { plural } from "../core/format";
import { PAGE_SIZE, quote } from "../core/http";
import { useApi, usePages } from "../core/load";
import { linkWith, type Place, setParams, withParams } from "../core/location";
import { type Measurement, useMeasurements } from "../core/measurements";
import { may } from "../core/session";
import { Button, type Fields, Search } from "../parts/controls";
import { editorButton } from "../parts/editor";
import { type Content, Empty, Heading, Notice, Tabs } from "../parts/layout";
import { notifyFailure } from "../parts/overlay";
import { isCondition, textCondition } from "../parts/search";
import { rowCheckbox, type Selection, SelectionActions } from "../parts/selection";
import { type Order, Table } from "../parts/table";
import type { AlarmRule, FleetDevice, FleetField } from "../schemas";
import { MOST_ALARMS, useAlarms } from "./alarms/list";
import { muteEditor, type Scope, useMutes } from "./alarms/mutes";
import { fleetThresholdEditor, sensorTerm } from "./alarms/threshold";
import { chosenColumns, columnsEditor, DEFAULT_COLUMNS, defaultFields, fleetColumns } from "./fleet/columns";
import { Comparison } from "./fleet/comparison";
import { defineButton, Measurements } from "./fleet/measurements";
import { devicesOf, exportFleet, readFleet, readRows, rowKey, sortKey, valueIn } from "./fleet/query";

const REFRESH_MS = 1000;
const FIELDS_REFRESH_MS = 15_000;
const NO_SELECTION = { selected: "", compare: "" };

interface View {
  /** The selected rows. */
  keys: string[];
  fields: string[];
  where?: string;
  /** The labels of the numeric columns, by field. */
  choices: Fields;
  /** The one of them that a chart or a threshold starts with. */
  field?: string;
  isBoolean: (field: string) => boolean;
}

/** Returns a scope for the devices whose rows are all selected, and one for each sensor's name among the others. */
async function selectedScopes(keys: string[], fields: string[]): Promise<Scope[]> {
  const where = `deviceId IN [${devicesOf(keys).map(quote).join(", ")}]`;
  const unselected = (await readRows({ where }, fields)).map(rowKey).filter((key) => !keys.includes(key));
  const partial = devicesOf(unselected);
  const sensorOf = (key: string): string | undefined => {
    const [id = "", sensor] = key.split("/");
    return partial.includes(id) && !keys.includes(id) ? sensor : undefined;
  };
  return [...Map.groupBy(keys, sensorOf)].map(([sensor, group]) => ({
    deviceIds: devicesOf(group),
    sensor: sensor && decodeURIComponent(sensor),
  }));
}

function Actions({ keys, fields, where, choices, field, isBoolean }: View): Content {
  const ids = devicesOf(keys);
  useOwners(ids);
  const hasSelection = ids.length > 0;
  const selected = `deviceId IN [${ids.map(quote).join(", ")}]`;
  const scopes = {
    ...(hasSelection && { [selected]: plural(keys.length, keys.join() === ids.join() ? "selected device" : "selected sensor") }),
    ...(where && { [where]: "All devices that match the search" }),
    "": "All devices",
  };
  return (
    <>
      <Button look="primary" onClick={hasSelection && field ? () => setParams({ compare: field }) : undefined}>
        Compare
      </Button>
      {field &&
        may("write-configurations") &&
        editorButton("Set threshold", "Set a threshold", async () => {
          const sensors = { [selected]: sensorTerm(hasSelection ? await selectedScopes(keys, fields) : []) };
          return fleetThresholdEditor({ column: field, choices, scopes, sensors, ids, where, isBoolean });
        })}
      {hasSelection &&
        ids.every((id) => mayOwn("write-twins", id)) &&
        editorButton("Mute", "Mute alarms", async () => muteEditor(await selectedScopes(keys, fields)))}
      {hasSelection && <Button onClick={() => setParams(NO_SELECTION)}>Deselect</Button>}
    </>
  );
}

/** Values and alarms are sorted with the highest first, until their column is chosen again. */
const orderOf = (key: string, isDescending: boolean, fields: string[]): Order => ({
  key,
  isDescending,
  startsDescending: (sort) => sort !== "deviceId",
  // The default columns depend on recent messages, so a sorted view names its own.
  link: (sort, desc) => linkWith({ sort, desc: Number(desc), fields: fields.join("\n") }),
});

interface Columns {
  /** The names of fields, and the operands of measurements. */
  fields: string[];
  isReady: boolean;
  known: FleetField[];
  /** The operands of all measurements. */
  measured: string[];
  definitions: Measurement[];
}

/** Returns the chosen columns that exist, or else the measurements, or else the default fields. */
function useColumns(linked?: string, where?: string): Columns {
  const sampled = useApi<FleetField[]>(withParams("/fleet/fields", { where }), FIELDS_REFRESH_MS);
  const rules = useApi<AlarmRule[]>(may("read-twins") && "/alarms/rules", FIELDS_REFRESH_MS);
  const measurements = useMeasurements();
  const remembered = chosenColumns.use();
  const [known, definitions] = [sampled.data ?? [], measurements.data ?? []];
  const measured = definitions.map(({ name }) => measurementOperand(name));
  const named = new Set((linked || remembered).split("\n"));
  const chosen = [...named].filter((name) => name && (!measurementIn(name) || measured.includes(name)));
  const preferred = chosen.length ? chosen : measured.slice(0, DEFAULT_COLUMNS);
  const needed = preferred.length ? [measurements] : [measurements, sampled, ...(may("read-twins") ? [rules] : [])];
  return {
    fields: preferred.length ? preferred : defaultFields(known, rules.data ?? []),
    isReady: needed.every(({ data, error }) => data ?? error),
    known,
    measured,
    definitions,
  };
}

export function Fleet({ params }: Place): VNode {
  const { q, compare } = params;
  const where = !q || isCondition(q) ? q : textCondition(q);
  const filter = { where, alarms: params.alarms && "true" };
  const { fields, isReady, known, measured, definitions } = useColumns(params.fields, where);
  const alarms = useAlarms("/alarms", { max: MOST_ALARMS, order: "urgency" }).data ?? [];
  const mutes = useMutes();
  const sort = fleetColumns(fields).some((column) => column && column[3] === params.sort) ? params.sort : undefined;
  const order = orderOf(sort ?? "deviceId", Boolean(sort && params.desc), fields);
  const query = { ...filter, field: fields, sort, descending: order.isDescending ? "true" : "", max: PAGE_SIZE };
  const rows = usePages(
    isReady && JSON.stringify(query),
    async (cursor) => {
      const page = await readFleet({ ...query, cursor });
      return { ...page, rows: page.devices, next: page.cursor };
    },
    REFRESH_MS,
  );
  const keys = toList(params.selected, " ");
  const shown = rows.data?.map(rowKey) ?? [];
  const selection: Selection = { ids: keys, shown, onChange: (ids) => setParams({ selected: ids.join(" ") }) };
  const isBoolean = (name: string): boolean =>
    Boolean(rows.data?.some(({ values }) => typeof values[name]?.value === "boolean"));
  const numeric = fields.filter((name) => isBoolean(name) || known.find((one) => one.name === name)?.numeric !== false);
  const choices = Object.fromEntries(numeric.map((name) => [name, shortName(name, fields)]));
  const sent = numeric.filter((name) => rows.data?.some((row) => keys.includes(rowKey(row)) && valueIn(row, name)?.time));
  const offered = sent.length ? sent : numeric;
  const field = compare ?? offered.find((name) => sortKey(name) === sort) ?? offered[0];
  const actions = (
    <>
      {defineButton()}
      {editorButton("Columns", "Choose the fields", () => columnsEditor(fields, measured, known))}
      <Button onClick={shown.length ? () => exportFleet(filter, fields).catch(notifyFailure) : undefined}>
        Export CSV
      </Button>
    </>
  );
  const noun = fields.some(measurementIn) ? "sensor" : "device";
  const counted = noun === "sensor" || rows.total == null ? "your devices" : plural(rows.total, noun);
  const hint = `Select devices to compare ${mayOwn("write-twins") ? "or mute " : ""}them`;
  const hasSensors = rows.data?.some((row) => row.sensor);
  const checkbox = (row: FleetDevice): VNode =>
    rowCheckbox(selection, rowKey(row), `${row.deviceId} ${row.sensor ?? ""}`.trim());
  return (
    <>
      <Heading title="Fleet values" note={`The latest values and open alarms of ${counted}.`} actions={actions} />
      {compare && keys.length > 0 && <Comparison keys={keys} field={compare} choices={choices} />}
      <div class="card">
        <div class="bar">
          <Search name="q" label="Start of an id, or a condition such as tags.site = 'north'" resets={NO_SELECTION} />
          <Tabs
            look="chips"
            choices={{ "": "All", true: "With alarms" }}
            current={filter.alarms}
            link={(alarms) => linkWith({ ...NO_SELECTION, alarms })}
          />
        </div>
        <SelectionActions {...selection} noun={noun} hint={hint}>
          <Actions keys={keys} fields={fields} where={where} choices={choices} field={field} isBoolean={isBoolean} />
        </SelectionActions>
        {rows.complete === false && <Notice tone="info" title="Reading older messages. Some values are still missing" />}
        <Table
          label="Fleet"
          stacked
          rows={rows}
          rowKey={rowKey}
          order={order}
          empty={<Empty title={q || filter.alarms ? "No device matches" : "No devices yet"} />}
          columns={[["Selected", checkbox, "pick"], ...fleetColumns(fields, alarms, mutes, hasSensors)]}
        />
      </div>
      {may("read-twins") && <Measurements definitions={definitions} />}
    </>
  );
}
