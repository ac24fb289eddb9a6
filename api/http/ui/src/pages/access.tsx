import type { VNode } from "preact";
import { pretty } from "../core/format";
import { useApi } from "../core/load";
import { encode } from "../core/location";
import { includesRight, RIGHTS } from "../core/session";
import { ShowKeys } from "../parts/keys";
import { Card, Heading } from "../parts/layout";
import { Table } from "../parts/table";
import { soft } from "../parts/values";
import type { MqttProfile, Policy } from "../schemas";
import { Certificates } from "./access/certificates";
import { IssuingAuthorities } from "./access/issuing";
import { scopeOf, Users } from "./access/users";

const REFRESH_MS = 15_000;

const describePolicy = ({ keyName, rights, roles }: Policy): VNode => (
  <>
    <b>{keyName}</b>
    <div class="soft">{[...RIGHTS.filter((right) => includesRight(rights, right)), ...(roles ?? [])].join(", ")}</div>
  </>
);

const keysOf = ({ keyName }: Policy): VNode => (
  <ShowKeys<Policy>
    owner={keyName}
    path={`/admin/policies/${encode(keyName)}`}
    keys={(policy) => policy}
    subject={`SharedAccessKeyName=${keyName}`}
  />
);

export const Access = (): VNode => (
  <>
    <Heading title="Access" note="Who may do what with this hub." />
    <Card title="Shared access policies">
      <Table
        label="Policies"
        stacked
        rows={useApi<Policy[]>("/admin/policies", REFRESH_MS)}
        columns={[
          ["Policy, permissions and roles", describePolicy, "wide"],
          ["Applies to", scopeOf, "wrap"],
          ["Keys", keysOf, "actions"],
        ]}
      />
    </Card>
    <Users />
    <Certificates />
    <IssuingAuthorities />
    <Card title="MQTT profiles" note="The topics that plain MQTT devices may use">
      <Table
        label="MQTT profiles"
        rows={useApi<MqttProfile[]>("/admin/profiles", REFRESH_MS)}
        detail={(row) => <pre>{pretty(row)}</pre>}
        columns={[
          ["Profile", (row) => <b>{row.name}</b>, "wide"],
          ["Origin", (row) => soft(row.builtIn ? "Built in" : "This hub")],
        ]}
      />
    </Card>
  </>
);
