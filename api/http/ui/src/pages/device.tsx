// The page of one device or module.
import type { ComponentType, VNode } from "preact";
import { api, ifMatch } from "../core/http";
import { useApi } from "../core/load";
import { deviceLink, encode, type Place, withParams } from "../core/location";
import { type Action, may } from "../core/session";
import { operationColumns, useFeed } from "../parts/feed";
import { ShowKeys } from "../parts/keys";
import { type Content, Empty, ErrorNotice, Heading, Tabs } from "../parts/layout";
import { flags, LiveList } from "../parts/live-list";
import { action, dangerousAction, remove } from "../parts/overlay";
import { Table } from "../parts/table";
import { Charts, eventColumns, useEvents } from "../parts/telemetry";
import { ago, badge, device } from "../parts/values";
import type { Device as Identity, Module, Twin as TwinDocument } from "../schemas";
import { Messages } from "./device/messages";
import { Methods } from "./device/methods";
import type { Subject } from "./device/subject";
import { Summary } from "./device/summary";
import { Twin } from "./device/twin";

function Telemetry({ id }: Subject): VNode {
  const stream = useEvents({ device: id, last: 100 });
  const empty = <Empty title="No recent events">What this device sends appears here at once.</Empty>;
  return (
    <>
      <Charts events={stream.data} />
      <LiveList
        label="Events"
        stream={stream}
        columns={eventColumns(false)}
        empty={empty}
        command={`roost monitor-events${flags({ device: id })}`}
      />
    </>
  );
}

function Operations({ id }: Subject): VNode {
  const stream = useFeed({ device: id, last: 100 });
  const empty = <Empty title="No recent operations" />;
  return (
    <LiveList
      label="Operations"
      stream={stream}
      columns={operationColumns(false)}
      empty={empty}
      command={`roost events --follow${flags({ device: id })}`}
    />
  );
}

const Modules = ({ id, path }: Subject): VNode => (
  <div class="card">
    <Table
      label="Modules"
      rows={useApi<Module[]>(`/devices/${path}/modules`)}
      empty={<Empty title="This device has no modules" />}
      columns={[
        ["Module", (row) => <a href={deviceLink(id, "", row.moduleId)}>{row.moduleId}</a>],
        ["State", (row) => badge(row.connectionState)],
        ["Last activity", (row) => ago(row.lastActivityTime)],
        ["Managed by", (row) => row.managedBy, "minor"],
      ]}
    />
  </div>
);

const TABS: [name: string, title: string, content: ComponentType<Subject>, needs: Action, isForModules?: boolean][] = [
  ["", "Summary", Summary, "read-devices", true],
  ["telemetry", "Telemetry", Telemetry, "read-events"],
  ["twin", "Twin", Twin, "read-twins", true],
  ["messages", "Messages", Messages, "read-messages"],
  ["methods", "Methods", Methods, "invoke-methods", true],
  ["modules", "Modules", Modules, "read-devices"],
  ["operations", "Operations", Operations, "read-devices"],
];

function Actions({ identity, id, module, path }: Subject & { identity: Identity }): Content {
  const route = `/devices/${path}`;
  const { etag, capabilities, deviceScope, parentScopes } = identity;
  const update = (status: string) => ({
    method: "PUT",
    headers: ifMatch(etag),
    body: { status, capabilities, deviceScope, parentScopes },
  });
  const leave = async (): Promise<void> => {
    await remove(route);
    location.hash = "/devices";
  };
  return (
    <>
      {identity.authentication.type === "sas" && (
        <ShowKeys<Identity>
          owner={module ?? id}
          path={route}
          keys={(whole) => whole.authentication.symmetricKey}
          subject={`DeviceId=${id}${module ? `;ModuleId=${module}` : ""}`}
        />
      )}
      {!module &&
        (identity.status === "disabled"
          ? action("Enable", `${id} may connect again`, route, update("enabled"))
          : dangerousAction(
              "Disable",
              id,
              "Its connection is cut at once, and it is refused until you enable it.",
              () => api(route, update("disabled")),
            ))}
      {!module &&
        dangerousAction("Delete", id, "Its keys, twin, modules and waiting messages are deleted for good.", leave)}
    </>
  );
}

export function Device({ segments: [, id = "", tab], params: { module } }: Place): VNode {
  const subject = { id, module, path: encode(id) + (module ? `/modules/${encode(module)}` : "") };
  const { data, error } = useApi<Identity | TwinDocument>(
    `/${may("read-devices") ? "devices" : "twins"}/${subject.path}`,
    1500,
  );
  const tabs = TABS.filter(([, , , needs, isForModules]) => may(needs) && (isForModules || !module));
  const [current, , Tab] = tabs.find(([name]) => name === tab) ?? tabs[0] ?? [];
  const isMissing = error?.status === 404;
  const actions = data && "authentication" in data && may("write-devices") && <Actions identity={data} {...subject} />;
  return (
    <>
      <div class="crumbs soft">
        <a href="#/devices">Devices</a> / {module && [device(id), " /"]}
      </div>
      <Heading title={module ?? id} actions={actions}>
        {data && badge(data.status === "disabled" ? data.status : data.connectionState)}
      </Heading>
      {isMissing ? (
        <div class="card">
          <Empty title={`This hub has no such ${module ? "module" : "device"}`}>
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
          {data ? Tab && <Tab key={subject.path} {...subject} /> : <ErrorNotice error={error} />}
        </>
      )}
    </>
  );
}
