import type { VNode } from "preact";
import { useApi } from "../core/load";
import { isOperator, session } from "../core/session";
import { Card, Empty, Heading } from "../parts/layout";
import { Table } from "../parts/table";
import { badge, code, soft } from "../parts/values";
import type { AddressStatus, HubReport } from "../schemas";
import { SignInForm } from "./sign-in";

function state({ led, partitions, moving, siteRole = "primary" }: HubReport): VNode {
  if (led < partitions) return badge(`${partitions - led} without a leader`, "bad");
  if (moving) return badge(`moving: ${moving}`, "info");
  return siteRole === "primary" ? badge("serving", "good") : badge(siteRole, siteRole === "demoted" ? "bad" : "info");
}

const Lists = (): VNode => (
  <>
    <Card title="Hubs" note="To open another one, sign in with one of its policies">
      <Table
        label="Hubs"
        rows={useApi<HubReport[]>("/admin/hubs")}
        columns={[
          [
            "Hub",
            (hub) => [<b key="name">{hub.name} </b>, hub.name === session.value?.hub?.name && soft("(this one)")],
          ],
          ["State", state],
          ["Aliases", (hub) => soft(hub.aliases.join(", ")), "clip minor"],
          ["Nodes", (hub) => hub.nodes.join(", ")],
          ["Partitions", (hub) => hub.partitions, "number minor"],
          ["Replicas", (hub) => hub.replication, "number minor"],
        ]}
      />
    </Card>
    <Card title="Floating IPs">
      <Table
        label="Floating IPs"
        rows={useApi<AddressStatus[]>("/admin/addresses")}
        empty={
          <Empty title="No floating IPs" command="roost hub address --help">
            A floating IP moves to another node when its own fails.
          </Empty>
        }
        columns={[
          ["Address", (row) => code(row.address)],
          ["Hub", (row) => row.hub],
          ["Node", (row) => row.node],
          ["State", (row) => (row.held ? badge("held") : badge("not held", "bad"))],
          ["Problem", (row) => row.problem, "wide"],
        ]}
      />
    </Card>
  </>
);

export const Hubs = (): VNode => (
  <>
    <Heading title="Hubs" note="The hubs that share this cluster." />
    {isOperator() ? (
      <Lists />
    ) : (
      <Card title="This page needs the cluster key" note="Your session with the hub stays">
        <SignInForm label="Connection string of the cluster key" />
      </Card>
    )}
  </>
);
