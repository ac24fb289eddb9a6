import type { VNode } from "preact";
import { bytes, pretty } from "../core/format";
import { api, PAGE_SIZE } from "../core/http";
import { usePages } from "../core/load";
import { type Place, withParams } from "../core/location";
import { may } from "../core/session";
import { roost } from "../core/shell";
import { Search } from "../parts/controls";
import { confirmButton } from "../parts/editor";
import { Empty, Heading } from "../parts/layout";
import { remove } from "../parts/overlay";
import { Table } from "../parts/table";
import { ago, code, device, soft } from "../parts/values";
import type { RetainedMessage, RetainedPage } from "../schemas";

const ROUTE = "/messages/retained";
const REFRESH_MS = 10_000;
const PREVIEW_LENGTH = 200;

const deleteButton = ({ topic }: RetainedMessage): VNode =>
  confirmButton(
    "Delete",
    topic,
    "New subscribers no longer get it. Present ones are not notified.",
    roost("retained delete", [topic]),
    () => remove(withParams(ROUTE, { topic })),
  );

export function Retained({ params: { filter } }: Place): VNode {
  const rows = usePages(
    withParams(ROUTE, { filter }),
    async (after) => {
      const { value, next } = await api<RetainedPage>(withParams(ROUTE, { filter, after, max: PAGE_SIZE }));
      return { rows: value, next };
    },
    REFRESH_MS,
  );
  return (
    <>
      <Heading title="Retained messages" note="What a plain MQTT client gets when it subscribes." />
      <div class="card">
        <div class="bar">
          <Search name="filter" label="Topic filter, such as tele/+/LWT" />
        </div>
        <Table
          label="Retained messages"
          rows={rows}
          rowKey={(row) => row.topic}
          detail={(row) => <pre>{pretty(row)}</pre>}
          empty={<Empty title={filter ? "No retained message matches" : "No retained messages"} />}
          columns={[
            ["Topic", (row) => <b>{row.topic}</b>, "capped"],
            [
              "Payload",
              ({ payload }) => (payload == null ? soft("binary") : code(payload.slice(0, PREVIEW_LENGTH))),
              "clip",
            ],
            ["Device", (row) => device(row.deviceId), "id minor"],
            ["Size", (row) => bytes(row.size), "number minor"],
            ["Published", (row) => ago(row.enqueuedTimeUtc), "minor"],
            may("send-messages") && ["Actions", deleteButton, "actions"],
          ]}
        />
      </div>
    </>
  );
}
