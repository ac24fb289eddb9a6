import type { VNode } from "preact";
import { isCustomer, mayOwn } from "../core/customers";
import { cell, count, plural } from "../core/format";
import { type Paged, useLoad, usePages } from "../core/load";
import { deviceLink, linkWith, type Place, withParams } from "../core/location";
import { may } from "../core/session";
import { createPreference } from "../core/store";
import { vitals } from "../core/vitals";
import { Button, Field, Search } from "../parts/controls";
import { type Content, Empty, Heading, Tabs } from "../parts/layout";
import { editorButton } from "../parts/editor";
import { ask, notifyFailure } from "../parts/overlay";
import { ID_CHARACTERS, isCondition } from "../parts/search";
import { rowCheckbox, useSelected } from "../parts/selection";
import { type Column, type Order, Table } from "../parts/table";
import { ago, badge, labelled, soft } from "../parts/values";
import type { AlarmMute, FleetDevice } from "../schemas";
import { mutedBadge, useMutes } from "./alarms/mutes";
import { Device } from "./device";
import { newDeviceEditor } from "./device/identity";
import { exportDevices } from "./devices/export";
import { importEditor } from "./devices/import";
import { NumericTextHint } from "./devices/numeric-text";
import { CaseHint, PathSuggestions } from "./devices/paths";
import { checkPaths, countMatches, isOrdered, loadPage, type Row, sortKey } from "./devices/query";
import { SelectionBar } from "./devices/selection";
import { alarmCount } from "./fleet/columns";
import { mayReadFleet, readFleet } from "./fleet/query";

/** A count or a sorted page may read every twin. */
const SCAN_REFRESH_MS = 30_000;

const FILTERS = {
  "": "All",
  connected: "Connected",
  disconnected: "Disconnected",
  disabled: "Disabled",
  waiting: "Messages waiting",
};

/** Twin paths, one a line. */
const chosenColumns = createPreference("columns");

const splitPaths = (text: string): string[] =>
  [...new Set(text.split(/[,\n]/).map((path) => path.trim()))].filter(Boolean);

function chooseColumns(): void {
  const add = (path: string): void => {
    const typed = document.querySelector<HTMLTextAreaElement>("dialog [name=paths]");
    if (typed) typed.value = splitPaths(`${typed.value}\n${path}`).join("\n");
  };
  const field = (
    <>
      <Field
        label="Twin paths, one a line"
        name="paths"
        rows={4}
        placeholder={"tags.site\nproperties.reported.firmware"}
        defaultValue={splitPaths(chosenColumns.value).join("\n")}
      />
      <PathSuggestions onPick={add} />
    </>
  );
  ask("Further columns", field, "Apply", async ({ paths = "" }) => {
    await checkPaths(splitPaths(paths));
    chosenColumns.set(paths);
  });
}

function nothingFound({ q, filter, anywhere }: Place["params"]): Content {
  if (!q && !filter) {
    if (isCustomer()) return <Empty title="No devices yet" />;
    return (
      <Empty title="No devices yet" command="roost simulate --devices 20 --duration forever">
        Add one, or start a simulated fleet:
      </Empty>
    );
  }
  const canWiden = q && !anywhere && !isCondition(q) && ID_CHARACTERS.test(q);
  return (
    <Empty title="No device matches">
      {q && isCondition(q) && <CaseHint condition={q} />}
      {q && isCondition(q) && <NumericTextHint condition={q} />}
      {canWiden && <a href={linkWith({ anywhere: 1 })}>Look for “{q}” anywhere in the id or label</a>}
      {canWiden &&
        may("read-devices") && [
          ", or ",
          <a key="attempts" href={deviceLink(q)}>
            see its refused attempts
          </a>,
        ]}
    </Empty>
  );
}

function Totals(): Content {
  const { data } = vitals.use();
  return data && `${count(data.connectedDevices)} of ${count(data.devices)} connected`;
}

/** Returns the number of matches. The hub counts them only if they do not fit on the first page. */
function useMatchCount({ q, filter, anywhere }: Place["params"], rows: Paged<Row>): number | undefined {
  const hasPages = Boolean(rows.forward || rows.back);
  const isKnown = !q && !filter && may("read-devices");
  const params = { q, filter, anywhere };
  const key = mayOwn("read-twins") && hasPages && !isKnown && JSON.stringify(params);
  const counted = useLoad(key, () => countMatches(params), SCAN_REFRESH_MS).data?.rows[0]?.matches;
  if (!hasPages) return rows.data?.length;
  return isKnown ? (vitals.value.data?.devices ?? undefined) : counted;
}

const columns = (
  paths: string[],
  mutes: AlarmMute[],
  fleet: Map<string, FleetDevice>,
): (Column<Row> | false)[] => [
  ["Device", ({ deviceId: id }) => <span title={id}>{labelled(id, fleet.get(id)?.label)}</span>, "id", "deviceId"],
  ([...fleet.values()].some((row) => row.openAlarms) || mutes.length > 0) && [
    "Alarms",
    (row) => alarmCount(fleet.get(row.deviceId)) ?? mutedBadge(mutes, row.deviceId),
  ],
  ["State", (row) => badge(row.status === "disabled" ? row.status : row.connectionState), "untitled", "connectionState"],
  ["Since", (row) => ago(row.connectionStateUpdatedTime), "minor", "connectionStateUpdatedTime"],
  ["Last activity", (row) => ago(row.lastActivityTime), "minor", "lastActivityTime"],
  ["Last message", (row) => ago(row.lastMessageTime), "", "lastMessageTime"],
  ...paths.map(
    (path, index): Column<Row> => [path.replace(/^properties\./, ""), (row) => cell(row[`c${index}`]), "capped", path],
  ),
  ["Waiting", (row) => row.cloudToDeviceMessageCount || soft(0), "number minor", "cloudToDeviceMessageCount"],
];

const listActions = (params: Place["params"], paths: string[], hasRows: boolean): Content => [
  mayOwn("read-twins") && [
    <Button key="columns" onClick={chooseColumns}>
      Columns
    </Button>,
    <Button key="export" onClick={hasRows ? () => exportDevices(params, paths).catch(notifyFailure) : undefined}>
      Export CSV
    </Button>,
  ],
  may("write-devices") && [
    editorButton("Import", "Import devices", importEditor),
    editorButton("Add device", "Add a device", newDeviceEditor, "primary"),
  ],
];

const FleetLinks = ({ q }: { q?: string }): VNode => (
  <>
    <a href={withParams("#/fleet", { q, alarms: "true" })}>With alarms</a>
    <a href={withParams("#/fleet", { q })}>Latest values</a>
  </>
);

function List(place: Place): VNode {
  const canQuery = mayOwn("read-twins");
  const chosen = splitPaths(chosenColumns.use());
  const params: Place["params"] = canQuery ? place.params : {};
  const paths = canQuery ? chosen : [];
  const order: Order = {
    key: sortKey(params, paths),
    isDescending: Boolean(params.desc),
    link: (sort, isDescending) => linkWith({ sort, desc: Number(isDescending) }),
  };
  const isWholeOrdered = isOrdered(params, paths, vitals.use().data?.devices);
  const rows = usePages(
    JSON.stringify([params, paths, isWholeOrdered]),
    (cursor) => loadPage(params, paths, isWholeOrdered, cursor),
    order.key ? SCAN_REFRESH_MS : undefined,
  );
  const matches = useMatchCount(params, rows);
  const isFiltered = Boolean(params.q || params.filter);
  const [ticked, setSelected] = useSelected(JSON.stringify([params.q, params.filter, params.anywhere]));
  const shown = rows.data?.map((row) => row.deviceId) ?? [];
  // A device may have stopped matching since it was selected.
  const selected = rows.forward || rows.back || !rows.data ? ticked : ticked.filter((id) => shown.includes(id));
  const canSelect = (may("write-devices") || may("write-twins")) && shown.length + selected.length > 0;
  const selection = { ids: selected, shown, onChange: setSelected };
  const values = useLoad(mayReadFleet() && shown.toSorted().join(" "), () => readFleet({ device: shown })).data;
  const fleet = new Map(values?.devices.map((row) => [row.deviceId, row]));
  const mutes = useMutes().filter(({ deviceIds, until }) => until && deviceIds.some((id) => shown.includes(id)));
  const all = canQuery && matches !== undefined && matches > shown.length ? { params, count: matches } : undefined;
  return (
    <>
      <Heading title="Devices" note={<Totals />} actions={listActions(params, paths, shown.length > 0)} />
      <div class="card">
        {canQuery && (
          <div class="bar">
            <Search name="q" label="Start of an id, or a condition such as tags.site = 'north'" />
            {isFiltered && Boolean(matches) && soft(`${plural(matches ?? 0, "device")} found`)}
            <Tabs look="chips" choices={FILTERS} current={params.filter} link={(filter) => linkWith({ filter })} />
            {mayReadFleet() && <FleetLinks q={params.q} />}
          </div>
        )}
        {canSelect && <SelectionBar {...selection} matches={all} />}
        {!isWholeOrdered && (rows.forward || rows.back) && (
          <div class="bar">
            {soft("This list is unordered: a device may be on any page.")}
            <a href={order.link("deviceId", false)}>Order by id</a>
          </div>
        )}
        <Table
          label="Devices"
          stacked
          rows={rows}
          rowKey={(row) => row.deviceId}
          empty={nothingFound(params)}
          order={canQuery ? order : undefined}
          columns={[
            canSelect && ["Selected", (row) => rowCheckbox(selection, row.deviceId), "pick"],
            ...columns(paths, mutes, fleet),
          ]}
        />
      </div>
    </>
  );
}

export const Devices = (place: Place): VNode => (place.segments[1] ? <Device {...place} /> : <List {...place} />);
