import type { VNode } from "preact";
import { cell, count } from "../core/format";
import { api, type Page, PAGE_SIZE, page, queryPage, quote } from "../core/http";
import { usePages } from "../core/load";
import { deviceLink, encode, linkWith, type Place } from "../core/location";
import { may } from "../core/session";
import { createPreference } from "../core/store";
import { vitals } from "../core/vitals";
import { Button, Field, Search } from "../parts/controls";
import { type Content, Empty, Heading, Tabs } from "../parts/layout";
import { ask } from "../parts/overlay";
import { type Column, Table } from "../parts/table";
import { ago, badge, device, soft } from "../parts/values";
import type { Device as Identity } from "../schemas";
import { Device } from "./device";

const FIELDS = [
  "deviceId",
  "status",
  "connectionState",
  "connectionStateUpdatedTime",
  "lastActivityTime",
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

const ID_CHARACTERS = /^[\w\-.%*?!(),:=@$'+#]{0,128}$/;

/** Twin paths, one a line. */
const chosenColumns = createPreference("columns");

const splitPaths = (text: string): string[] =>
  [...new Set(text.split(/[,\n]/).map((path) => path.trim()))].filter(Boolean);

/** An id has no spaces, quotes of this kind or angle brackets, but may have `=` and `(`. */
export const isCondition = (text: string): boolean => /[\s<>"]|^(tags|properties)\..*=|^is_\w+\(/i.test(text);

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

function addDevice(): void {
  const fields = [
    <Field key="id" label="Device id" name="id" placeholder="thermostat-1" required />,
    soft("The hub generates its two keys."),
  ];
  ask("Add a device", fields, "Add", async ({ id = "" }) => {
    await api(`/devices/${encode(id.trim())}`, { method: "PUT", body: {} });
    location.hash = deviceLink(id.trim());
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
    may("write-devices") && (
      <Button key="add" look="primary" onClick={addDevice}>
        Add device
      </Button>
    ),
  ];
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
        <Table
          label="Devices"
          rows={rows}
          rowKey={(row) => row.deviceId}
          empty={nothingFound(params)}
          columns={[
            ["Device", (row) => device(row.deviceId)],
            ["State", (row) => badge(row.status === "disabled" ? row.status : row.connectionState)],
            ["Since", (row) => ago(row.connectionStateUpdatedTime), "minor"],
            ["Last activity", (row) => ago(row.lastActivityTime), "minor"],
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
