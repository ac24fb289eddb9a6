// The page of one device or module.
import type { ComponentType, VNode } from "preact";
import { isCustomer, mayOwn, useOwners } from "../core/customers";
import { api } from "../core/http";
import { useApi } from "../core/load";
import { deviceLink, encode, type Place, withParams } from "../core/location";
import { may } from "../core/session";
import { roost } from "../core/shell";
import { Affected } from "../parts/affected";
import { ActionMenu } from "../parts/controls";
import { confirmButton, editorButton } from "../parts/editor";
import { operationColumns, useFeed } from "../parts/feed";
import { ShowKeys } from "../parts/keys";
import { Card, type Content, Empty, ErrorNotice, Heading, Tabs } from "../parts/layout";
import { LiveList } from "../parts/live-list";
import { remove } from "../parts/overlay";
import { Table } from "../parts/table";
import { ago, badge, device } from "../parts/values";
import type { Connection, Device as Identity, Module, Twin as TwinDocument } from "../schemas";
import { Alarms } from "./device/alarms";
import { Connect } from "./device/connect";
import { History } from "./device/history";
import { CREDENTIALS, deviceEditor, keysEditor, moduleEditor, newModuleEditor } from "./device/identity";
import { Messages } from "./device/messages";
import { Methods } from "./device/methods";
import { Mqtt } from "./device/mqtt";
import type { Subject } from "./device/subject";
import { Summary, type SummaryProps } from "./device/summary";
import { Twin } from "./device/twin";
import { deleteButton, statusButton } from "./devices/selection";
import { useLabels } from "./fleet/query";

function Operations({ id }: Subject): VNode {
  const stream = useFeed({ device: id, last: 100 });
  const empty = <Empty title="No recent operations" />;
  return (
    <LiveList
      label="Operations"
      stream={stream}
      columns={operationColumns(false)}
      empty={empty}
      command={roost("events", [], { follow: true, device: id })}
    />
  );
}

const Modules = ({ id, path }: Subject): VNode => (
  <Card
    title="Modules"
    actions={
      may("write-devices") &&
      editorButton("Add module", `Add a module to ${id}`, () => newModuleEditor({ id, path }), "primary")
    }
  >
    <Table
      label="Modules"
      rows={useApi<Module[]>(`/devices/${path}/modules`)}
      empty={<Empty title="This device has no modules" />}
      columns={[
        ["Module", (row) => <a href={deviceLink(id, "", row.moduleId)}>{row.moduleId}</a>, "id"],
        ["State", (row) => badge(row.connectionState)],
        ["Last activity", (row) => ago(row.lastActivityTime)],
        ["Credential", (row) => CREDENTIALS[row.authentication.type] ?? "None", "minor"],
        ["Managed by", (row) => row.managedBy, "minor"],
      ]}
    />
  </Card>
);

const TABS: [
  name: string,
  title: string,
  content: ComponentType<SummaryProps>,
  isOffered: (id: string) => boolean,
  isForModules?: boolean,
][] = [
  ["", "Summary", Summary, () => mayOwn("read-devices"), true],
  ["connect", "Connect", Connect, () => may("read-devices")],
  ["telemetry", "Telemetry", History, () => mayOwn("read-events"), true],
  ["alarms", "Alarms", Alarms, () => mayOwn("read-twins")],
  ["twin", "Twin", Twin, () => mayOwn("read-twins"), true],
  ["messages", "Messages", Messages, (id) => may("read-messages") || mayOwn("send-messages", id)],
  ["methods", "Methods", Methods, (id) => mayOwn("invoke-methods", id), true],
  ["modules", "Modules", Modules, () => may("read-devices")],
  ["mqtt", "MQTT", Mqtt, () => may("read-devices")],
  ["operations", "Operations", Operations, () => may("read-devices")],
];

function deviceActions(identity: Identity): VNode[] {
  const { deviceId, status, statusReason } = identity;
  return [
    editorButton("Edit", `Edit ${deviceId}`, async () => deviceEditor(await api(`/devices/${encode(deviceId)}`))),
    statusButton(status === "disabled" ? "Enable" : "Disable", [deviceId], statusReason ?? ""),
    deleteButton([deviceId], () => location.assign("#/devices")),
  ];
}

function moduleActions(subject: Subject): VNode[] {
  const { id, module = "", path } = subject;
  const consequence = ["The module's keys and twin are deleted for good.", <Affected key="affected" devices={1} />];
  return [
    editorButton("Edit", `Edit ${module}`, async () => moduleEditor(subject, await api(`/devices/${path}`))),
    confirmButton("Delete", module, consequence, roost("module delete", [id, module]), async () => {
      await remove(`/devices/${path}`);
      location.assign(deviceLink(id, "modules"));
    }),
  ];
}

function Actions({ identity, ...subject }: Subject & { identity: Identity }): Content {
  const { id, module, path } = subject;
  const hasKeys = identity.authentication.type === "sas";
  return (
    <ActionMenu>
      {hasKeys && (
        <ShowKeys<Identity>
          owner={module ?? id}
          path={`/devices/${path}`}
          keys={(whole) => whole.authentication.symmetricKey}
          subject={`DeviceId=${id}${module ? `;ModuleId=${module}` : ""}`}
        />
      )}
      {hasKeys && editorButton("Replace keys", `Replace keys of ${module ?? id}`, () => keysEditor(subject))}
      {module ? moduleActions(subject) : deviceActions(identity)}
    </ActionMenu>
  );
}

export function Device({ segments: [, id = "", tab], params: { module } }: Place): VNode {
  const subject = { id, module, path: encode(id) + (module ? `/modules/${encode(module)}` : "") };
  const { data, error } = useApi<Identity | TwinDocument>(
    `/${mayOwn("read-devices") ? "devices" : "twins"}/${subject.path}`,
    1500,
  );
  // Unlike the identity, this counts the clients that share a plain MQTT login.
  const connection = useApi<Connection>(mayOwn("read-devices") && `/devices/${subject.path}/connection`, 1500);
  useOwners([id]);
  const tabs = TABS.filter(([, , , isOffered, isForModules]) => isOffered(id) && (isForModules || !module));
  const [current, , Tab] = tabs.find(([name]) => name === tab) ?? tabs[0] ?? [];
  const label = useLabels([{ deviceId: id }])(id);
  const isMissing = error?.status === 404;
  const actions = data && "authentication" in data && may("write-devices") && <Actions identity={data} {...subject} />;
  return (
    <>
      <div class="crumbs soft">
        <a href="#/devices">Devices</a> / {module && [device(id), " /"]}
      </div>
      <Heading title={module ?? label ?? id} note={!module && label && id} actions={actions}>
        {data && badge(data.status === "disabled" ? data.status : (connection.data ?? data).connectionState)}
      </Heading>
      {isMissing ? (
        <div class="card">
          <Empty title={`${isCustomer() ? "You have" : "This hub has"} no such ${module ? "module" : "device"}`}>
            {isCustomer() && "It may have been deleted, or handed over to another customer. "}
            Ids are case-sensitive.{" "}
            <a href={withParams("#/devices", { q: id })}>List the devices that begin with “{id}”</a>
          </Empty>
        </div>
      ) : (
        <>
          <Tabs
            look="tabs"
            choices={Object.fromEntries(tabs.map(([name, title]) => [name, title]))}
            current={current}
            link={(name) => deviceLink(id, name, module)}
          />
          {data ? (
            Tab && (
              <Tab
                key={subject.path}
                {...subject}
                connection={connection}
                identity={"authentication" in data ? data : undefined}
              />
            )
          ) : (
            <ErrorNotice error={error} />
          )}
          {!data && !error && <div class="card empty soft loading">Loading…</div>}
        </>
      )}
      {isMissing && may("read-devices") && <Operations {...subject} />}
    </>
  );
}
