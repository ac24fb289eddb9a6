// A device's queue of messages, and its dead letters.
import type { VNode } from "preact";
import { pretty, words } from "../../core/format";
import { api, PAGE_SIZE } from "../../core/http";
import { type Paged, usePages } from "../../core/load";
import { withParams } from "../../core/location";
import { MINUTE } from "../../core/scale";
import { may, now } from "../../core/session";
import { roost } from "../../core/shell";
import { Affected } from "../../parts/affected";
import { confirmButton, Editor, type EditorProps, editorButton, FieldError } from "../../parts/editor";
import { Card, Empty } from "../../parts/layout";
import { action, remove } from "../../parts/overlay";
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

const FEEDBACK = {
  "": "None",
  positive: "When it is completed",
  negative: "When it is given up",
  full: "In both cases",
};

const lines = (text = ""): string[] => text.split("\n").filter((line) => line.trim());

function property(line: string): [name: string, value: string] {
  const separator = line.indexOf("=");
  if (separator < 1) throw new FieldError("properties", `“${line}” is not of the form name=value`);
  return [`iothub-app-${line.slice(0, separator)}`, line.slice(separator + 1)];
}

function expiryTime(minutes: string): string {
  const time = new Date(now() + Number(minutes) * MINUTE);
  if (!/^[1-9]\d{0,7}$/.test(minutes.trim()))
    throw new FieldError("expiry", "Give a whole number of 1 to 8 digits, above 0");
  return time.toISOString();
}

const messageEditor = ({ id, path }: Subject): EditorProps => ({
  submit: "Send",
  done: "The message is queued",
  inputs: [
    { name: "body", label: "Body", type: "lines", refusal: /bytes/ },
    { name: "topic", label: "Topic", hint: "For a device that uses plain MQTT", refusal: /topic/i },
    { name: "properties", label: "Properties", type: "lines", hint: "One name=value a line", refusal: /property/i },
    { name: "messageId", label: "Message id", half: true, advanced: true },
    { name: "correlationId", label: "Correlation id", half: true, advanced: true },
    { name: "expiry", label: "Expires in minutes", type: "number", half: true, advanced: true, refusal: /expir/i },
    may("read-messages") && { name: "ack", label: "Feedback", choices: FEEDBACK, half: true, advanced: true },
    { name: "contentType", label: "Content type", placeholder: "application/json", advanced: true },
  ],
  command: (values) =>
    roost("c2d send", [id, values.body], {
      topic: values.topic,
      property: lines(values.properties),
      "message-id": values.messageId,
      "correlation-id": values.correlationId,
      "content-type": values.contentType,
      "expires-in": values.expiry && `${values.expiry.trim()}m`,
      ack: values.ack,
    }),
  run: (values) => {
    const given = Object.entries({
      "iothub-app-mqtt-topic": values.topic,
      "iothub-messageid": values.messageId,
      "iothub-correlationid": values.correlationId,
      "iothub-contenttype": values.contentType,
      "iothub-expiry": values.expiry && expiryTime(values.expiry),
    }).filter(([, value]) => value);
    const properties = Object.fromEntries([...lines(values.properties).map(property), ...given]);
    // Unlike headers, a batch of one keeps the case of names and takes any character.
    return api(`/devices/${path}/messages/devicebound`, {
      body: [{ body: values.body, base64Encoded: false, properties }],
      headers: {
        "content-type": "application/vnd.microsoft.iothub.json",
        "iothub-ack": values.ack || "none",
      },
    });
  },
});

function Queues({ id, path }: Subject): VNode {
  const route = `/devices/${path}/messages`;
  const queue = useMessages<WaitingMessage>(`${route}/queue`);
  const dead = useMessages<DeadLetter>(`${route}/deadletters`);
  const canSend = may("send-messages");
  const actions = canSend && (
    <>
      {Boolean(queue.data?.length) &&
        confirmButton(
          "Purge",
          "the queue",
          ["No waiting message will be delivered.", <Affected key="affected" devices={1} />],
          roost("c2d purge", [id]),
          () => remove(`/devices/${path}/commands`),
        )}
      {editorButton("Send message", `Send a message to ${id}`, () => messageEditor({ id, path }), "primary")}
    </>
  );
  const buttons = ({ sequenceNumber }: DeadLetter): VNode[] => [
    action("Resubmit", "The message is queued again", `${route}/deadletters/${sequenceNumber}/resubmit`),
    confirmButton(
      "Delete",
      "this dead letter",
      "It cannot be resubmitted afterwards.",
      roost("c2d dead-letters", [id], { delete: `${sequenceNumber}` }),
      () => remove(`${route}/deadletters/${sequenceNumber}`),
    ),
  ];
  return (
    <>
      <Card title="Waiting" actions={actions}>
        <Table
          label="Waiting messages"
          stacked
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
          stacked
          rows={dead}
          rowKey={rowKey}
          detail={detail}
          empty={<Empty title="No dead letters" />}
          columns={[
            ["Given up", (row) => ago(row.deadLetteredTimeUtc), "minor"],
            ["Reason", (row) => badge(words(row.reason), "warn")],
            ["Body", bodyPreview, "clip"],
            canSend && ["Actions", buttons, "actions"],
          ]}
        />
      </Card>
    </>
  );
}

/** A limited grant can send messages, but cannot read the queues. */
export const Messages = (subject: Subject): VNode =>
  may("read-messages") ? (
    <Queues {...subject} />
  ) : (
    <Card title="Send a message">
      <Editor {...messageEditor(subject)} />
    </Card>
  );
