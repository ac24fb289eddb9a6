import type { VNode } from "preact";
import { count, sum, words } from "../core/format";
import { api } from "../core/http";
import { part, useApi, usePages } from "../core/load";
import { encode, withParams } from "../core/location";
import { Card, type Content, Empty, Heading, Notice } from "../parts/layout";
import { action } from "../parts/overlay";
import { Table } from "../parts/table";
import { ago, badge, code, soft } from "../parts/values";
import type { EndpointDeadLetters, EndpointHealth, Route, Routing, RoutingHealth } from "../schemas";

const health = (endpoint: EndpointHealth): VNode => badge(endpoint.isPaused ? "paused" : endpoint.healthStatus);

function DeadLetters({ name }: { name: string }): VNode {
  const route = `/admin/routing/endpoints/${encode(name)}/deadLetters`;
  const rows = usePages(route, async (from) => {
    const { value, next } = await api<EndpointDeadLetters>(withParams(route, { from }));
    return { rows: value, next };
  });
  return (
    <Table
      label={`Dead letters of ${name}`}
      rows={rows}
      empty={<Empty title="No dead letters" />}
      columns={[
        ["Dead letter", (row) => code(row.event)],
        ["Given up", (row) => ago(row.time)],
        ["Reason", (row) => row.reason, "wide"],
        [
          "Actions",
          ({ event }) => action("Resend", "The event is sent again", withParams(`${route}/resend`, { event })),
          "actions",
        ],
      ]}
    />
  );
}

function failure({ endpointId, healthStatus, lastKnownErrorReason, lastKnownErrorTime }: EndpointHealth): Content {
  if (healthStatus === "healthy" || healthStatus === "unknown") return null;
  return (
    <Notice
      key={endpointId}
      tone={healthStatus === "degraded" ? "warn" : "bad"}
      title={`${endpointId} is ${healthStatus}`}
    >
      {lastKnownErrorReason} · {ago(lastKnownErrorTime)}
    </Notice>
  );
}

export function Routes(): VNode {
  const routing = useApi<Routing>("/admin/routing", 10_000);
  const endpoints = part(useApi<RoutingHealth>("/admin/routing/health", 2000), ({ value }) => value);
  const total = (name: "backlog" | "setAsideCount" | "lostCount") => (row: EndpointHealth) =>
    count(sum(row.partitions, (partition) => partition[name]));
  const destination = ({ endpointNames: [name] }: Route): Content =>
    name === "events" ? ["events ", soft("(built in)")] : name;
  return (
    <>
      <Heading title="Routes" note="Where events go, and whether they arrive." />
      {endpoints.data?.map(failure)}
      <Card title="Endpoints" note="Open one for its dead letters">
        <Table
          label="Endpoints"
          rows={endpoints}
          rowKey={(row) => row.endpointId}
          detail={(row) => <DeadLetters name={row.endpointId} />}
          empty={
            <Empty title="No endpoints yet" command="roost endpoint create --help">
              Send events on to Kafka, PostgreSQL, a webhook or an object store.
            </Empty>
          }
          columns={[
            ["Endpoint", (row) => <b>{row.endpointId}</b>],
            ["Kind", (row) => soft(row.kind), "minor"],
            ["Health", health],
            ["Last delivery", (row) => ago(row.lastSuccessfulSendAttemptTime), "minor"],
            [
              "Oldest waiting",
              (row) => ago(row.partitions.flatMap((partition) => partition.waitingSince ?? []).sort()[0]),
              "minor",
            ],
            ["Backlog", total("backlog"), "number"],
            ["Dead letters", total("setAsideCount"), "number"],
            ["Lost", total("lostCount"), "number minor"],
          ]}
        />
      </Card>
      <Card title="Routes">
        <Table
          label="Routes"
          rows={part(routing, ({ routes, fallbackRoute }) => [
            ...(routes ?? []),
            ...(fallbackRoute ? [fallbackRoute] : []),
          ])}
          empty={<Empty title="No routes yet" command="roost route create --help" />}
          columns={[
            ["Route", (row) => <b>{row.name}</b>],
            ["Source", (row) => soft(words(row.source ?? "DeviceMessages")), "minor"],
            [
              "Condition",
              (row) => (row.name === "$fallback" ? soft("what no other route takes") : code(row.condition ?? "true")),
              "wide",
            ],
            ["Endpoint", destination],
            ["State", (row) => (row.isEnabled === false ? badge("off") : badge("enabled"))],
          ]}
        />
      </Card>
    </>
  );
}
