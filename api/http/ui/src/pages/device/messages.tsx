// A device's queue of messages, and its dead letters.
import type { VNode } from "preact";
import { pretty, words } from "../../core/format";
import { api, PAGE_SIZE } from "../../core/http";
import { type Paged, usePages } from "../../core/load";
import { withParams } from "../../core/location";
import { Button, Field } from "../../parts/controls";
import { Card, Empty } from "../../parts/layout";
import { action, ask, dangerousAction, notify, remove } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { bodyPreview } from "../../parts/telemetry";
import { ago, badge } from "../../parts/values";
import type { DeadLetter, DeviceMessage, WaitingMessage } from "../../schemas";
import type { Subject } from "./subject";

const useMessages = <T extends DeviceMessage>(route: string): Paged<T> =>
  usePages(
    route,
    async (after) => {
      const rows = await api<T[]>(withParams(route, { after, max: PAGE_SIZE }));
      return { rows, next: rows[PAGE_SIZE - 1]?.sequenceNumber.toString() };
    },
    1500,
  );

const rowKey = (message: DeviceMessage): number => message.sequenceNumber;
const detail = (message: DeviceMessage): VNode => <pre>{pretty(message)}</pre>;

export function Messages({ id, path }: Subject): VNode {
  const route = `/devices/${path}/messages`;
  const queue = useMessages<WaitingMessage>(`${route}/queue`);
  const dead = useMessages<DeadLetter>(`${route}/deadletters`);
  const compose = (): void =>
    ask(`Send a message to ${id}`, <Field label="Body" name="body" rows={5} />, "Send", async ({ body }) => {
      await api(`${route}/devicebound`, { body, headers: { "content-type": "application/octet-stream" } });
      notify("The message is queued");
    });
  const actions = (
    <>
      {Boolean(queue.data?.length) &&
        dangerousAction("Purge", "the queue", "No waiting message will be delivered.", () =>
          remove(`/devices/${path}/commands`),
        )}
      <Button look="primary" onClick={compose}>
        Send message
      </Button>
    </>
  );
  const buttons = ({ sequenceNumber }: DeadLetter): VNode[] => [
    action("Resubmit", "The message is queued again", `${route}/deadletters/${sequenceNumber}/resubmit`),
    dangerousAction("Delete", "this dead letter", "It cannot be resubmitted afterwards.", () =>
      remove(`${route}/deadletters/${sequenceNumber}`),
    ),
  ];
  return (
    <>
      <Card title="Waiting" actions={actions}>
        <Table
          label="Waiting messages"
          rows={queue}
          rowKey={rowKey}
          detail={detail}
          empty={<Empty title="No message is waiting" />}
          columns={[
            ["Sent", (row) => ago(row.enqueuedTimeUtc)],
            ["Body", bodyPreview, "clip"],
            ["Expires", (row) => ago(row.expiryTimeUtc), "minor"],
            ["Attempts", (row) => row.deliveryCount, "number minor"],
          ]}
        />
      </Card>
      <Card title="Dead letters" note="Expired, rejected, or delivered too often">
        <Table
          label="Dead letters"
          rows={dead}
          rowKey={rowKey}
          detail={detail}
          empty={<Empty title="No dead letters" />}
          columns={[
            ["Given up", (row) => ago(row.deadLetteredTimeUtc), "minor"],
            ["Reason", (row) => badge(words(row.reason), "warn")],
            ["Body", bodyPreview, "clip"],
            ["Actions", buttons, "actions"],
          ]}
        />
      </Card>
    </>
  );
}
