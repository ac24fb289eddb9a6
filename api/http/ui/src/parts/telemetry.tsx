// Events as rows.
import type { VNode } from "preact";
import { bytes } from "../core/format";
import { type Params, withParams } from "../core/location";
import { STREAM_RATE, type Stream, useStream } from "../core/stream";
import type { DeviceMessage, Event } from "../schemas";
import type { Column } from "./table";
import { at, code, device, soft } from "./values";

/** Characters of a body in its row. */
const PREVIEW_LENGTH = 400;

export const useEvents = (params: Params | false): Stream<Event> =>
  useStream(params && withParams("/messages/events/merged", { ...params, rate: STREAM_RATE }));

export const bodyPreview = ({ body, bodyText }: Event | DeviceMessage): VNode =>
  bodyText == null ? soft(`${bytes(atob(body).length)} of binary data`) : code(bodyText.slice(0, PREVIEW_LENGTH));

const system = (event: Event, name: string): string | undefined =>
  event.systemProperties[`iothub-${name}`] as string | undefined;

function source(event: Event): VNode {
  const text = event.properties["mqtt-topic"] ?? system(event, "message-source");
  return <span title={text}>{soft(text)}</span>;
}

export const eventColumns = (hasDevice: boolean): (Column<Event> | false)[] => [
  ["Time", (event) => at(event.enqueuedTimeUtc)],
  hasDevice && [
    "Device",
    (event) => device(system(event, "connection-device-id"), system(event, "connection-module-id")),
    "capped narrow",
  ],
  ["Source", source, "capped narrow minor"],
  ["Body", bodyPreview, "clip"],
];
