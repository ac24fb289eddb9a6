// Why a device is on or off line: its trouble, its connection, and the connections before.
import type { VNode } from "preact";
import { isCustomer, mayOwn } from "../../core/customers";
import { count, duration, ending, secondsSince, words } from "../../core/format";
import { capitalize, queryPage, quote } from "../../core/http";
import { type Loaded, part, useApi, usePages } from "../../core/load";
import { deviceLink } from "../../core/location";
import { may } from "../../core/session";
import { Card, type Content, Empty, Facts, Notice } from "../../parts/layout";
import { Table } from "../../parts/table";
import { ago, at, badge, code, device, soft } from "../../parts/values";
import type {
  Connection,
  ConnectionCredential,
  ConnectionHistoryEntry,
  ConnectionTrouble,
  Device,
  MqttLogin,
  Twin,
} from "../../schemas";
import { AlarmNotices } from "./alarms";
import { CaWarning } from "./ca-warning";
import { IssuedCertificates } from "./certificates";
import { CREDENTIALS, parentOf } from "./identity";
import { Charts, useLatest } from "./readings";
import type { Subject } from "./subject";

export interface SummaryProps extends Subject {
  connection: Loaded<Connection>;
  /** For a module it lacks the fields that only devices have. */
  identity?: Device;
}

/** The reasons `clean`, `lost` and `revoked` each cover several causes, so a known cause replaces them. */
const explain = (reason: string, cause?: string | null): string =>
  cause ? `${["clean", "lost", "revoked"].includes(reason) ? "Closed" : ending(reason)}: ${cause}` : ending(reason);

const credential = ({ type, name }: ConnectionCredential): string => `${capitalize(words(type))} ${name ?? ""}`;

export const troubleNotice = ({
  kind,
  reason,
  count: times,
  lastTime,
  errorCode,
  trackingId,
}: ConnectionTrouble): VNode => (
  <Notice key={`${kind} ${errorCode}`} tone="warn" title={`${capitalize(words(kind))}: ${reason}`}>
    {times > 1 ? `${count(times)} times, the last` : "Once,"} {ago(lastTime)} · code {errorCode}
    {trackingId && [" · tracking id ", code(trackingId)]}
  </Notice>
);

function outcome({ reason, cause, disconnectedTime, replacedBy }: ConnectionHistoryEntry): Content {
  if (replacedBy) return `Replaced by ${replacedBy.peer ?? "a client"} at node ${replacedBy.node}`;
  return disconnectedTime || reason ? explain(reason ?? "lost", cause) : badge("still open", "good");
}

const lasted = ({ connectedTime, disconnectedTime }: ConnectionHistoryEntry): string =>
  duration(secondsSince(connectedTime) - (disconnectedTime ? secondsSince(disconnectedTime) : 0));

/** The time from the end of a connection to the same client's next one. */
function gap(entry: ConnectionHistoryEntry, history: ConnectionHistoryEntry[] = []): Content {
  const { disconnectedTime, replacedBy, clientId } = entry;
  const next = history.slice(0, history.indexOf(entry)).filter((later) => later.clientId === clientId);
  const until = next.at(-1)?.connectedTime;
  return disconnectedTime && until && !replacedBy && duration(secondsSince(disconnectedTime) - secondsSince(until));
}

function Readings(subject: Subject): VNode {
  const { data, ignored } = useLatest(subject.path);
  if (data?.length || !ignored) return <Charts {...subject} latest={data} />;
  return (
    <Notice tone="info" title="This device's messages have no readable values">
      Charts and alarm rules need JSON, or text on a topic.
      {!isCustomer() && [" For CBOR, MessagePack or protobuf, add a decoder with ", code("roost decoder set"), "."]}
    </Notice>
  );
}

function Children({ scope }: { scope: string }): VNode {
  const query = `SELECT deviceId, connectionState, lastActivityTime FROM devices WHERE ARRAY_CONTAINS(parentScopes, ${quote(scope)})`;
  return (
    <Card title="Children">
      <Table
        label="Children"
        rows={usePages(query, (cursor) => queryPage<Twin>(query, cursor))}
        empty={<Empty title="No device has this gateway as its parent" />}
        columns={[
          ["Device", (row) => device(row.deviceId), "id"],
          ["State", (row) => badge(row.connectionState)],
          ["Last activity", (row) => ago(row.lastActivityTime), "minor"],
        ]}
      />
    </Card>
  );
}

function identityFacts(identity: Device, login?: MqttLogin): Record<string, Content> {
  const { type, x509Thumbprint } = identity.authentication;
  const parent = parentOf(identity);
  const hasPassword = login?.primaryPassword || login?.secondaryPassword;
  return {
    Credential: (CREDENTIALS[type] ?? "None") + (hasPassword ? "; MQTT password" : ""),
    "Primary thumbprint": x509Thumbprint?.primaryThumbprint && code(x509Thumbprint.primaryThumbprint),
    "Secondary thumbprint": x509Thumbprint?.secondaryThumbprint && code(x509Thumbprint.secondaryThumbprint),
    "MQTT profile": login?.profile,
    Kind: identity.capabilities?.iotEdge && "IoT Edge device",
    // A customer's device may have another customer's gateway.
    Parent: parent && (isCustomer() ? parent : device(parent)),
    "Status reason": identity.statusReason,
  };
}

export function Summary({ connection, identity, ...subject }: SummaryProps): VNode {
  const { id, module, path } = subject;
  const scope = identity?.capabilities?.iotEdge && identity.deviceScope;
  const twin = useApi<Twin>(mayOwn("read-twins") && `/twins/${path}`).data;
  const login = useApi<MqttLogin>(may("read-devices") && !module && `/devices/${path}/mqtt`, 0).data;
  const { data } = connection;
  const { session, lastDisconnect } = data ?? {};
  const latest = data?.history?.[0];
  const showsCa = may("read-devices") && identity?.authentication.type === "certificateAuthority";
  const isNew = !module && !latest && data?.lastActivityTime.startsWith("0001");
  return (
    <>
      <AlarmNotices {...subject} />
      {showsCa && <CaWarning />}
      {isNew && (
        <Notice tone="info" title="This device has not connected yet">
          {may("read-devices") && (
            <p>
              <a href={deviceLink(id, "connect")}>Get the code to connect it</a>
            </p>
          )}
        </Notice>
      )}
      {data?.trouble.map(troubleNotice)}
      {data && (
        <div class="card after-values">
          <Facts
            facts={{
              [data.connectionStateUpdatedTime.startsWith("0001") ? "Last connected" : data.connectionState]: ago(
                data.connectionStateUpdatedTime,
              ),
              Reason: !session && lastDisconnect && explain(lastDisconnect.reason, lastDisconnect.cause),
              "Last activity": ago(data.lastActivityTime),
              "Last message": identity?.lastMessageTime && ago(identity.lastMessageTime),
              Through: session && `${session.protocol?.toUpperCase() ?? "A session"} at node ${session.node}`,
              "Authenticated with": latest && credential(latest.authentication),
              Expires: session?.expiresTime && ago(session.expiresTime),
              "Waiting messages": twin && !module && count(twin.cloudToDeviceMessageCount),
              Model: twin?.modelId,
              ...(identity && identityFacts(identity, login)),
            }}
          />
        </div>
      )}
      {mayOwn("read-events") && <Readings {...subject} />}
      {!module && showsCa && <IssuedCertificates {...subject} />}
      {scope && mayOwn("read-twins") && <Children scope={scope} />}
      <Card title="Connection history" note="The last 20">
        <Table
          label="Connection history"
          stacked
          rows={part(connection, ({ history }) => history ?? [])}
          empty={<Empty title="No connection on record">A request over HTTPS does not count as one.</Empty>}
          columns={[
            ["Connected", (row) => at(row.connectedTime)],
            ["Lasted", lasted, "number"],
            ["End", outcome, "wide"],
            ["Then offline", (row) => gap(row, data?.history), "number"],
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
