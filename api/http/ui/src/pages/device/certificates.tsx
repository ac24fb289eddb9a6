// The certificates that the hub has issued to a device.
import { secondsSince } from "../../core/format";
import { api } from "../../core/http";
import { useApi } from "../../core/load";
import { may } from "../../core/session";
import { roost } from "../../core/shell";
import { confirmButton } from "../../parts/editor";
import { Card, type Content } from "../../parts/layout";
import { type Column, Table } from "../../parts/table";
import { ago, badge, code } from "../../parts/values";
import type { IssuedCertificate } from "../../schemas";
import type { Subject } from "./subject";

const REFRESH_MS = 15_000;

function state({ revoked, expiry }: IssuedCertificate): Content {
  if (revoked) return badge("revoked", "bad");
  return secondsSince(expiry) > 0 ? badge("expired") : badge("valid", "good");
}

export const VALIDITY_COLUMNS: Column<IssuedCertificate>[] = [
  ["State", state],
  ["Expires", (row) => ago(row.expiry)],
];

export function IssuedCertificates({ id, path }: Subject): Content {
  const route = `/devices/${path}/certificates`;
  const rows = useApi<IssuedCertificate[]>(route, REFRESH_MS);
  if (!rows.data?.length) return undefined;
  const revoke = confirmButton(
    "Revoke",
    `the certificates of ${id}`,
    "All certificates issued to it so far stop working, and their connections end. It can register again unless you disable it.",
    roost("device revoke-certificates", [id]),
    () => api(`${route}/revoke`, { method: "POST" }),
  );
  return (
    <Card title="Issued certificates" actions={may("write-devices") && rows.data.some((row) => !row.revoked) && revoke}>
      <Table
        label="Issued certificates"
        stacked
        rows={rows}
        columns={[
          ["Serial number", (row) => code(row.serialNumber), "wrap"],
          ...VALIDITY_COLUMNS,
          ["Issued", (row) => ago(row.issued)],
          ["CA", (row) => row.ca],
          ["Protocol", (row) => row.protocol],
        ]}
      />
    </Card>
  );
}
