// A stream of server-sent events. A page has at most one, since a browser opens only six connections to a host.
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import type { StreamPosition } from "../schemas";
import { Failure, reasonIn, send } from "./http";
import type { Loaded } from "./load";
import { visible } from "./store";

const KEPT_ROWS = 500;
const RENDER_MS = 40;
/** A full list takes longer to render, and so is rendered less often. */
const FULL_RENDER_MS = 250;
const RECONNECT_MS = 2000;

/** Events a second that a page asks for. The node counts the others. */
export const STREAM_RATE = 50;

/** `serial` numbers the records of a stream from 1. */
export type Numbered<T> = T & { serial: number };

/** `data` has the newest record first. */
export interface Stream<T> extends Loaded<Numbered<T>[]> {
  received: number;
  skipped: number;
  unavailable: string[];
  cursor?: string;
}

function apply<T>(stream: Stream<T>, frame: string): void {
  const field = (name: string): string | undefined =>
    frame
      .split("\n")
      .find((line) => line.startsWith(`${name}:`))
      ?.slice(name.length + 1)
      .trim();
  const [kind, data] = [field("event"), field("data")];
  if (!data) return;
  if (kind === "error") throw new Failure(reasonIn(data) ?? data);
  if (kind === "position") {
    const position: StreamPosition = JSON.parse(data);
    stream.skipped += position.skipped;
    stream.unavailable = position.unavailable;
    stream.cursor = position.cursor;
  } else if (!kind) {
    stream.cursor = field("id") ?? stream.cursor;
    stream.data = [{ ...JSON.parse(data), serial: ++stream.received }, ...(stream.data ?? []).slice(0, KEPT_ROWS - 1)];
  }
}

async function follow<T>(path: string, stream: Stream<T>, signal: AbortSignal, changed: () => void): Promise<void> {
  const headers = { accept: "text/event-stream", ...(stream.cursor && { "last-event-id": stream.cursor }) };
  const { body } = await send(`/api${path}`, { headers, signal });
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  stream.error = undefined;
  stream.data ??= [];
  while (reader) {
    const { value } = await reader.read().catch(() => ({ value: undefined }));
    if (value === undefined) break;
    const frames = (rest + value).split("\n\n");
    rest = frames.pop() ?? "";
    for (const frame of frames) apply(stream, frame);
    changed();
  }
  throw new Failure("The stream was interrupted. Reconnecting");
}

/** Follows a merged stream while the tab is visible, and resumes it where it broke off. */
export function useStream<T>(path: string | false): Stream<T> {
  const stream = useMemo<Stream<T>>(() => ({ received: 0, skipped: 0, unavailable: [] }), [path]);
  const [, rerender] = useState({});
  const isVisible = visible.use();
  useLayoutEffect(() => {
    if (!path || !isVisible) return;
    const controller = new AbortController();
    const { signal } = controller;
    let isRenderDue = false;
    const render = (): void => {
      isRenderDue = false;
      rerender({});
    };
    const changed = (): void => {
      if (!isRenderDue) setTimeout(render, stream.received > KEPT_ROWS ? FULL_RENDER_MS : RENDER_MS);
      isRenderDue = true;
    };
    const run = (): unknown =>
      follow(path, stream, signal, changed).catch((error: Failure) => {
        if (signal.aborted) return;
        stream.error = error;
        changed();
        if (error.status !== 400) setTimeout(run, RECONNECT_MS);
      });
    run();
    return () => controller.abort();
  }, [stream, isVisible]);
  return stream;
}
