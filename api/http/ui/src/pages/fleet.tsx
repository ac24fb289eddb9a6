// The latest values and open alarms of all devices. The page's address holds the whole view.
import type { VNode } from "preact";
import { shortName } from "../core/field-name";
import { toList } from "../core/fields";
import { plural } from "../core/format";
import { PAGE_SIZE, quote } from "../core/http";
import { useApi, usePages } from "../core/load";
import { linkWith, type Place, setParams, withParams } from "../core/location";
import { may } from "../core/session";
import { Button, type Fields, Search } from "../parts/controls";
import { editorButton } from "../parts/editor";
import { type Content, Empty, Heading, Notice, Tabs } from "../parts/layout";
import { notifyFailure } from "../parts/overlay";
import { isCondition } from "../parts/search";
import { rowCheckbox, type Selection, SelectionActions } from "../parts/selection";
import { type Order, Table } from "../parts/table";
import type { AlarmRule, FleetField } from "../schemas";
import { MOST_ALARMS, useAlarms } from "./alarms/list";
import { muteEditor } from "./alarms/mutes";
import { fleetThresholdEditor } from "./alarms/threshold";
import { chosenColumns, columnsEditor, defaultFields, fleetColumns } from "./fleet/columns";
import { Comparison } from "./fleet/comparison";
import { exportFleet, readFleet } from "./fleet/query";

const REFRESH_MS = 1000;
const FIELDS_REFRESH_MS = 15_000;

interface View {
  /** The selected devices. */
  ids: string[];
  /** The devices on this page that have a value. */
  senders: string[];
  where?: string;
  /** The labels of the numeric columns, by field. */
  choices: Fields;
  /** The one of them that a chart or a threshold starts with. */
  field?: string;
  isBoolean: (field: string) => boolean;
}

function Actions({ ids, senders, where, choices, field, isBoolean }: View): Content {
  const hasSelection = ids.length > 0;
  const scopes = {
    ...(hasSelection && { [`deviceId IN [${ids.map(quote).join(", ")}]`]: plural(ids.length, "selected device") }),
    ...(where && { [where]: "All devices that match the search" }),
    "": "All devices",
  };
  const samples = hasSelection ? ids : senders;
  return (
    <>
      <Button look="primary" onClick={hasSelection && field ? () => setParams({ compare: field }) : undefined}>
        Compare
      </Button>
      {field &&
        may("write-configurations") &&
        editorButton("Set threshold", "Set a threshold", () =>
          fleetThresholdEditor({ column: field, choices, scopes, samples, isBoolean }),
        )}
      {hasSelection && may("write-twins") && editorButton("Mute", "Mute alarms", () => muteEditor([{ deviceIds: ids }]))}
      {hasSelection && <Button onClick={() => setParams({ selected: "", compare: "" })}>Deselect</Button>}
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

export function Fleet({ params }: Place): VNode {
  const { q, compare } = params;
  const where = !q || isCondition(q) ? q : `STARTSWITH(deviceId, ${quote(q)})`;
  const filter = { where, alarms: params.alarms && "true" };
  const sampled = useApi<FleetField[]>(withParams("/fleet/fields", { where }), FIELDS_REFRESH_MS);
  const known = sampled.data ?? [];
  const rules = useApi<AlarmRule[]>("/alarms/rules", FIELDS_REFRESH_MS);
  const remembered = chosenColumns.use();
  const chosen = params.fields || remembered;
  const fields = chosen ? [...new Set(chosen.split("\n"))] : defaultFields(known, rules.data ?? []);
  const alarms = useAlarms("/alarms", { max: MOST_ALARMS }, { order: "urgency" }).data ?? [];
  const columns = fleetColumns(fields, alarms);
  const sort = columns.find((column) => column[3] === params.sort)?.[3];
  const order = orderOf(sort ?? "deviceId", Boolean(sort && params.desc), fields);
  const query = { ...filter, field: fields, sort, descending: order.isDescending ? "true" : "", max: PAGE_SIZE };
  const rows = usePages(
    Boolean(chosen || [sampled, rules].every(({ data, error }) => data ?? error)) && JSON.stringify(query),
    async (cursor) => {
      const page = await readFleet({ ...query, cursor });
      return { ...page, rows: page.devices, next: page.cursor };
    },
    REFRESH_MS,
  );
  const ids = toList(params.selected, " ");
  const shown = rows.data?.map((row) => row.deviceId) ?? [];
  const selection: Selection = { ids, shown, onChange: (keys) => setParams({ selected: keys.join(" ") }) };
  const senders = rows.data?.flatMap((row) => (Object.keys(row.values).length ? row.deviceId : [])) ?? [];
  const isBoolean = (name: string): boolean =>
    Boolean(rows.data?.some(({ values }) => typeof values[name]?.value === "boolean"));
  const numeric = fields.filter((name) => isBoolean(name) || known.find((one) => one.name === name)?.numeric !== false);
  const choices = Object.fromEntries(numeric.map((name) => [name, shortName(name, fields)]));
  const field = compare ?? numeric.find((name) => `values.${name}` === sort) ?? numeric[0];
  const actions = (
    <>
      {editorButton("Columns", "Choose the fields", () => columnsEditor(fields, known))}
      <Button onClick={shown.length ? () => exportFleet(filter, fields).catch(notifyFailure) : undefined}>
        Export CSV
      </Button>
    </>
  );
  const devices = rows.total == null ? "your devices" : plural(rows.total, "device");
  return (
    <>
      <Heading title="Fleet values" note={`The latest values and open alarms of ${devices}.`} actions={actions} />
      {compare && ids.length > 0 && <Comparison ids={ids} field={compare} choices={choices} />}
      <div class="card">
        <div class="bar">
          <Search name="q" label="Start of an id, or a condition such as tags.site = 'north'" />
          <Tabs
            look="chips"
            choices={{ "": "All", true: "With alarms" }}
            current={filter.alarms}
            link={(alarms) => linkWith({ alarms })}
          />
        </div>
        <SelectionActions {...selection} noun="device" hint="Select devices to compare or mute them">
          <Actions ids={ids} senders={senders} where={where} choices={choices} field={field} isBoolean={isBoolean} />
        </SelectionActions>
        {rows.complete === false && <Notice tone="info" title="Reading older messages. Some values are still missing" />}
        <Table
          label="Fleet"
          stacked
          rows={rows}
          rowKey={(row) => row.deviceId}
          order={order}
          empty={<Empty title={q || filter.alarms ? "No device matches" : "No devices yet"} />}
          columns={[["Selected", (row) => rowCheckbox(selection, row.deviceId), "pick"], ...columns]}
        />
      </div>
    </>
  );
}
