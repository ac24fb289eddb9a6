// Why a device is on or off line: its trouble, its connection, and the connections before.
import type { VNode } from "preact";
import { count, duration, ending, secondsSince, words } from "../../core/format";
import { capitalize } from "../../core/http";
import { part, useApi } from "../../core/load";
import { may } from "../../core/session";
import { Card, type Content, Empty, Facts, Notice } from "../../parts/layout";
import { Table } from "../../parts/table";
import { Charts, useEvents } from "../../parts/telemetry";
import { ago, at, badge, code, soft } from "../../parts/values";
import type {
  Connection,
  ConnectionCredential,
  ConnectionRecord,
  ConnectionTrouble,
  MqttLogin,
  Twin,
} from "../../schemas";
import type { Subject } from "./subject";

const credential = ({ type, name }: ConnectionCredential): string => `${capitalize(words(type))} ${name ?? ""}`;

const troubleNotice = ({ kind, reason, count: times, lastTime, errorCode, trackingId }: ConnectionTrouble): VNode => (
  <Notice key={`${kind} ${errorCode}`} tone="warn" title={`${capitalize(words(kind))}: ${reason}`}>
    {times > 1 ? `${count(times)} times, the last` : "Once,"} {ago(lastTime)} · code {errorCode}
    {trackingId && [" · tracking id ", code(trackingId)]}
  </Notice>
);

function outcome({ reason, disconnectedTime, replacedBy }: ConnectionRecord): Content {
  if (replacedBy) return `Replaced by ${replacedBy.peer ?? "a client"} at node ${replacedBy.node}`;
  return disconnectedTime || reason ? ending(reason ?? "") : badge("still open", "good");
}

const lasted = ({ connectedTime, disconnectedTime }: ConnectionRecord): string =>
  duration(secondsSince(connectedTime) - (disconnectedTime ? secondsSince(disconnectedTime) : 0));

function Readings({ id }: { id: string }): VNode {
  return <Charts events={useEvents({ device: id, last: 100 }).data} />;
}

export function Summary({ id, module, path }: Subject): VNode {
  const connection = useApi<Connection>(`/devices/${path}/connection`, 1500);
  const twin = useApi<Twin>(may("read-twins") && `/twins/${path}`).data;
  const login = useApi<MqttLogin>(!module && `/devices/${path}/mqtt`, 0).data;
  const { data } = connection;
  const { session, lastDisconnect } = data ?? {};
  const latest = data?.history?.[0];
  return (
    <>
      {data?.trouble.map(troubleNotice)}
      {data && (
        <div class="card">
          <Facts
            facts={{
              [data.connectionState]: ago(data.connectionStateUpdatedTime),
              Reason: !session && lastDisconnect && ending(lastDisconnect.reason),
              "Last activity": ago(data.lastActivityTime),
              Through: session && `${session.protocol?.toUpperCase() ?? "A session"} at node ${session.node}`,
              Credential: latest && credential(latest.authentication),
              Expires: session?.expiresTime && ago(session.expiresTime),
              "MQTT profile": login?.profile,
              Password: login?.profile && (login.primaryPassword || login.secondaryPassword ? "Set" : "None"),
              "Waiting messages": twin && !module && count(twin.cloudToDeviceMessageCount),
              Model: twin?.modelId,
              "Status reason": twin?.statusReason,
            }}
          />
        </div>
      )}
      {may("read-events") && !module && <Readings id={id} />}
      <Card title="Connection history" note="The last 20">
        <Table
          label="Connection history"
          rows={part(connection, ({ history }) => history ?? [])}
          empty={<Empty title="No connection on record">A request over HTTPS does not count as one.</Empty>}
          columns={[
            ["Connected", (row) => at(row.connectedTime)],
            ["Lasted", lasted, "number"],
            ["End", outcome, "wide"],
            ["From", (row) => code(row.peer)],
            ["Protocol", (row) => soft(row.protocol.toUpperCase()), "minor"],
            ["Credential", (row) => soft(credential(row.authentication)), "minor"],
            ["Node", (row) => row.node, "number minor"],
          ]}
        />
      </Card>
    </>
  );
}
