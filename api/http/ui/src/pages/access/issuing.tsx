// The CAs with which the hub issues certificates to devices.
import type { VNode } from "preact";
import { secondsSince, sum } from "../../core/format";
import { api, PAGE_SIZE } from "../../core/http";
import { useApi, usePages } from "../../core/load";
import { encode, withParams } from "../../core/location";
import { now } from "../../core/session";
import { Card, type Content, Empty, Facts } from "../../parts/layout";
import { copyButton } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { ago, badge, device } from "../../parts/values";
import type { Issuance, IssuedCertificatePage } from "../../schemas";
import { VALIDITY_COLUMNS } from "../device/certificates";

const REFRESH_MS = 60_000;
/** A device's certificate is expiring in this last part of its lifetime, as in the hub's metrics. */
const EXPIRING_PART = 0.1;
const UNIT_SECONDS: Record<string, number> = { d: 86_400, h: 3600, m: 60, s: 1 };

const lifetimeSeconds = ({ lifetime }: Issuance): number =>
  sum([...lifetime.matchAll(/(\d+)([a-z]+)/g)], ([, number, unit = ""]) => Number(number) * (UNIT_SECONDS[unit] ?? 0));

/** A CA is expiring once it has less than two lifetimes of a certificate left. */
function state(ca: Issuance): VNode {
  if (!ca.expiry) return badge(ca.state, "warn");
  const left = -secondsSince(ca.expiry);
  if (left < 0) return badge("expired", "bad");
  return left < 2 * lifetimeSeconds(ca) ? badge("expiring", "warn") : badge(ca.state, "good");
}

function ExpiringDevices({ ca }: { ca: Issuance }): VNode {
  const rows = usePages(
    ca.name,
    async (after) => {
      const expiresBefore = new Date(now() + lifetimeSeconds(ca) * 1000 * EXPIRING_PART).toISOString();
      const route = `/admin/certificates/${encode(ca.name)}/issued`;
      let page: IssuedCertificatePage = { certificates: [], next: after };
      do {
        page = await api(withParams(route, { expiresBefore, after: page.next, max: PAGE_SIZE }));
      } while (page.next && !page.certificates.length);
      return { rows: page.certificates, next: page.next };
    },
    0,
  );
  return (
    <Table
      label={`Expiring devices of ${ca.name}`}
      rows={rows}
      empty={<Empty title="No device's certificate is about to expire" />}
      columns={[["Expiring device", (row) => device(row.deviceId), "id"], ...VALIDITY_COLUMNS]}
    />
  );
}

export const IssuingAuthorities = (): Content =>
  useApi<Issuance[]>("/admin/issuances", REFRESH_MS).data?.map((ca) => (
    <Card
      key={ca.name}
      title={`Issuing CA ${ca.name}`}
      actions={ca.csr && copyButton("Copy signing request", () => ca.csr ?? "")}
    >
      <Facts
        facts={{
          State: state(ca),
          Expires: ca.expiry && ago(ca.expiry),
          "Lifetime of certificates": ca.lifetime,
          "Also renews": ca.renews.join(", "),
        }}
      />
      {ca.state === "active" && <ExpiringDevices ca={ca} />}
    </Card>
  ));
