import type { VNode } from "preact";
import { count, pretty, secondsSince } from "../core/format";
import { part, useApi } from "../core/load";
import { encode } from "../core/location";
import { includesRight, RIGHTS } from "../core/session";
import { ShowKeys } from "../parts/keys";
import { Card, type Content, Empty, Heading } from "../parts/layout";
import { Table } from "../parts/table";
import { badge, soft } from "../parts/values";
import type { CertificateAuthority, HubCertificate, MqttProfile, Policy } from "../schemas";

const REFRESH_MS = 15_000;
const WARNING_DAYS = 30;

interface Certificate {
  name: string;
  subject: string;
  expiry: string;
  use: Content;
  revoked?: number;
}

function daysLeft({ expiry }: Certificate): VNode {
  const days = Math.floor(-secondsSince(expiry) / 86_400);
  return days < 0 ? badge("expired", "bad") : badge(`${count(days)} days left`, days < WARNING_DAYS ? "warn" : "good");
}

function Certificates(): VNode {
  const own = useApi<HubCertificate>("/admin/hub/served-certificate", 0).data;
  const rows = part(useApi<CertificateAuthority[]>("/admin/certificates", REFRESH_MS), (authorities) => {
    const all = authorities.map(
      (ca): Certificate => ({
        ...ca,
        use: ["CA of devices ", !ca.isVerified && badge("unverified")],
        revoked: ca.revocationList?.entries,
      }),
    );
    if (own) all.push({ name: "This hub", subject: own.names.join(", "), expiry: own.notAfter, use: "Server" });
    return all.sort((a, b) => a.expiry.localeCompare(b.expiry));
  });
  return (
    <Card title="Certificates" note="The one that expires first is on top">
      <Table
        label="Certificates"
        rows={rows}
        empty={
          <Empty title="No certificates" command="roost ca --help">
            Add a CA to admit the devices whose certificates it has signed.
          </Empty>
        }
        columns={[
          ["Name", (row) => <b>{row.name}</b>],
          ["Use", (row) => row.use],
          ["Subject", (row) => soft(row.subject), "clip minor"],
          ["Revoked", (row) => count(row.revoked), "number minor"],
          ["Validity", daysLeft],
        ]}
      />
    </Card>
  );
}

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
        rows={useApi<Policy[]>("/admin/policies", REFRESH_MS)}
        columns={[
          ["Policy, rights and roles", describePolicy, "wide"],
          ["Keys", keysOf, "actions"],
        ]}
      />
    </Card>
    <Certificates />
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
