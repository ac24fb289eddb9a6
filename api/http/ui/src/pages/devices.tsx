import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { cell, count } from "../core/format";
import { type Page, PAGE_SIZE, page, queryPage, quote } from "../core/http";
import { usePages } from "../core/load";
import { deviceLink, linkWith, type Place } from "../core/location";
import { may } from "../core/session";
import { createPreference } from "../core/store";
import { vitals } from "../core/vitals";
import { Button, Field, Search } from "../parts/controls";
import { type Content, Empty, Heading, Tabs } from "../parts/layout";
import { editorButton } from "../parts/editor";
import { ask } from "../parts/overlay";
import { ID_CHARACTERS, isCondition } from "../parts/search";
import { type Column, Table } from "../parts/table";
import { ago, badge, device, soft } from "../parts/values";
import type { Device as Identity } from "../schemas";
import { Device } from "./device";
import { newDeviceEditor } from "./device/identity";
import { importEditor } from "./devices/import";
import { SelectionBar } from "./devices/selection";

const FIELDS = [
  "deviceId",
  "status",
  "connectionState",
  "connectionStateUpdatedTime",
  "lastActivityTime",
  "lastMessageTime",
  "cloudToDeviceMessageCount",
] as const;

/** The chosen columns are `c0`, `c1` and so on. */
type Row = Pick<Identity, (typeof FIELDS)[number]> & Record<string, unknown>;

const FILTERS: Record<string, string> = {
  connected: "connectionState = 'Connected'",
  disconnected: "connectionState = 'Disconnected'",
  disabled: "status = 'disabled'",
  waiting: "cloudToDeviceMessageCount > 0",
};

/** Twin paths, one a line. */
const chosenColumns = createPreference("columns");

const splitPaths = (text: string): string[] =>
  [...new Set(text.split(/[,\n]/).map((path) => path.trim()))].filter(Boolean);

function select(paths: string[], ...conditions: (string | undefined)[]): string {
  const columns = [...FIELDS, ...paths.map((path, index) => `${path} AS c${index}`)];
  const condition = conditions.filter(Boolean).join(" AND ");
  return `SELECT ${columns.join(", ")} FROM devices${condition && ` WHERE ${condition}`}`;
}

function searchCondition({ q, anywhere }: Place["params"]): string | undefined {
  if (!q || isCondition(q)) return q && `(${q})`;
  return anywhere
    ? `deviceId LIKE ${quote(`%${q.replace(/[%_~]/g, "~$&")}%`)} ESCAPE '~'`
    : `STARTSWITH(deviceId, ${quote(q)})`;
}

/** The devices whose ids begin with `prefix`. The registry lists by id from any position, and reads no others. */
async function registryPage(prefix: string, paths: string[], cursor: string): Promise<Page<Row>> {
  const listed = await page<Row>(`/devices?top=${PAGE_SIZE}`, cursor || prefix);
  const rows = listed.rows.filter((row) => row.deviceId.startsWith(prefix));
  const next = rows.length === listed.rows.length ? listed.next : undefined;
  // The list begins after the prefix, which may be an id itself.
  const ids = [cursor ? "" : prefix, ...rows.map((row) => row.deviceId)].filter(Boolean);
  if (!ids.length || !(prefix || paths.length)) return { rows, next };
  return { rows: (await queryPage<Row>(select(paths, `deviceId IN [${ids.map(quote)}]`), "", ids.length)).rows, next };
}

/** A query has no ORDER BY, which would read every twin for every page; so its pages are sorted one by one. */
async function loadPage(params: Place["params"], paths: string[], cursor: string): Promise<Page<Row>> {
  const { q = "", filter = "", anywhere } = params;
  const isByPrefix = may("read-devices") && !filter && !anywhere && !isCondition(q) && ID_CHARACTERS.test(q);
  const found = await (isByPrefix
    ? registryPage(q, paths, cursor)
    : queryPage<Row>(select(paths, FILTERS[filter], searchCondition(params)), cursor));
  found.rows.sort((a, b) => (a.deviceId < b.deviceId ? -1 : 1));
  return found;
}

function chooseColumns(): void {
  const field = (
    <Field
      label="Twin paths, one a line"
      name="paths"
      rows={4}
      placeholder={"tags.site\nproperties.reported.firmware"}
      defaultValue={splitPaths(chosenColumns.value).join("\n")}
    />
  );
  ask("Further columns", field, "Apply", async ({ paths = "" }) => {
    await queryPage(select(splitPaths(paths)), "", 1);
    chosenColumns.set(paths);
  });
}

function nothingFound({ q, filter, anywhere }: Place["params"]): Content {
  if (!q && !filter) {
    return (
      <Empty title="No devices yet" command="roost simulate --devices 20 --duration forever">
        Add one, or start a simulated fleet:
      </Empty>
    );
  }
  const canWiden = q && !anywhere && !isCondition(q);
  return (
    <Empty title="No device matches">
      {canWiden && <a href={linkWith({ anywhere: 1 })}>Look for “{q}” anywhere in the id</a>}
      {canWiden && [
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

function List({ params }: Place): VNode {
  const canQuery = may("read-twins");
  const chosen = splitPaths(chosenColumns.use());
  const paths = canQuery ? chosen : [];
  const rows = usePages(JSON.stringify([params, paths]), (cursor) => loadPage(canQuery ? params : {}, paths, cursor));
  const actions = [
    canQuery && (
      <Button key="columns" onClick={chooseColumns}>
        Columns
      </Button>
    ),
    may("write-devices") && [
      editorButton("Import", "Import devices", importEditor),
      editorButton("Add device", "Add a device", newDeviceEditor, "primary"),
    ],
  ];
  const [selected, setSelected] = useState<string[]>([]);
  const shown = rows.data?.map((row) => row.deviceId) ?? [];
  const canSelect = (may("write-devices") || may("write-twins")) && shown.length + selected.length > 0;
  const checkbox = ({ deviceId }: Row): VNode => (
    <input
      type="checkbox"
      aria-label={`Select ${deviceId}`}
      checked={selected.includes(deviceId)}
      onChange={({ currentTarget }) =>
        setSelected(currentTarget.checked ? [...selected, deviceId] : selected.filter((id) => id !== deviceId))
      }
    />
  );
  return (
    <>
      <Heading title="Devices" note={<Totals />} actions={actions} />
      <div class="card">
        {canQuery && (
          <div class="bar">
            <Search name="q" label="Start of an id, or a condition such as tags.site = 'north'" />
            <Tabs
              look="chips"
              choices={{
                "": "All",
                connected: "Connected",
                disconnected: "Disconnected",
                disabled: "Disabled",
                waiting: "Messages waiting",
              }}
              current={params.filter}
              link={(filter) => linkWith({ filter })}
            />
          </div>
        )}
        {canSelect && <SelectionBar ids={selected} shown={shown} onChange={setSelected} />}
        <Table
          label="Devices"
          rows={rows}
          rowKey={(row) => row.deviceId}
          empty={nothingFound(params)}
          columns={[
            canSelect && ["Selected", checkbox, "pick"],
            ["Device", (row) => device(row.deviceId)],
            ["State", (row) => badge(row.status === "disabled" ? row.status : row.connectionState)],
            ["Since", (row) => ago(row.connectionStateUpdatedTime), "minor"],
            ["Last activity", (row) => ago(row.lastActivityTime), "minor"],
            ["Last message", (row) => ago(row.lastMessageTime), "minor"],
            ...paths.map(
              (path, index): Column<Row> => [path.replace(/^properties\./, ""), (row) => cell(row[`c${index}`])],
            ),
            ["Waiting", (row) => row.cloudToDeviceMessageCount || soft(0), "number"],
          ]}
        />
      </div>
    </>
  );
}

export const Devices = (place: Place): VNode => (place.segments[1] ? <Device {...place} /> : <List {...place} />);
