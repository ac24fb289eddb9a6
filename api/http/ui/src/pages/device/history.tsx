// What a device has sent, by time.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { clock, local, pretty } from "../../core/format";
import { api, PAGE_SIZE } from "../../core/http";
import { usePages } from "../../core/load";
import { linkWith, type Place, place, withParams } from "../../core/location";
import { DAY, HOUR, MINUTE, type Range } from "../../core/scale";
import { may, now } from "../../core/session";
import { type Flags, roost } from "../../core/shell";
import { Button, type Fields, Search } from "../../parts/controls";
import { type EditorProps, editorButton, FieldError } from "../../parts/editor";
import { Card, Empty, ErrorNotice, Tabs } from "../../parts/layout";
import { copyButton, notifyFailure } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { eventColumns } from "../../parts/telemetry";
import type { TelemetryPage } from "../../schemas";
import { exportMessages } from "./export";
import { iso, type Period, rangeOf } from "./period";
import { Charts, LatestValues, useLatest } from "./readings";
import type { Subject } from "./subject";

const SPANS = new Map(
  Object.entries({ "15m": 15 * MINUTE, "1h": HOUR, "24h": DAY, "7d": 7 * DAY, "30d": 30 * DAY, "365d": 365 * DAY }),
);
export const SPAN_LABELS = {
  "15m": "15 min",
  "1h": "1 h",
  "24h": "24 h",
  "7d": "7 days",
  "30d": "30 days",
  "365d": "1 year",
};

export function periodIn({ since = "", from = "", to = "" }: Place["params"]): Period {
  const range = { from: Date.parse(from), to: Date.parse(to) };
  return range.from < range.to ? range : SPANS.get(since);
}

const bounds = (range?: Range): Fields => (range ? { from: iso(range.from), to: iso(range.to) } : {});
export const showRange = (range: Range): void => location.assign(linkWith({ since: "", ...bounds(range) }));
const command = ({ id, module }: Subject, flags: Flags): string => roost("telemetry", [id], { module, ...flags });

function rangeEditor(subject: Subject, { from, to }: Range = { from: now() - DAY, to: now() }): EditorProps {
  const toMinute = (time: number): string => local(new Date(time)).join("T").slice(0, 16);
  const read = (values: Fields): Range => {
    const range = periodIn(values);
    if (typeof range !== "object") throw new FieldError("to", "The end must be after the start");
    return range;
  };
  return {
    submit: "Show",
    initial: { from: toMinute(from), to: toMinute(to + MINUTE - 1) },
    inputs: [
      { name: "from", label: "Start", type: "datetime-local", required: true, half: true, hint: "In your time zone" },
      { name: "to", label: "End", type: "datetime-local", required: true, half: true },
    ],
    command: (values) => command(subject, bounds(read(values))),
    run: async (values) => showRange(read(values)),
  };
}

export function RangeSteps({ from, to }: Range): VNode {
  const length = to - from;
  return (
    <div class="row">
      <strong>{`${clock(from)} to ${clock(to)}`}</strong>
      <Button onClick={() => showRange({ from: from - length, to: from })}>Earlier</Button>
      <Button onClick={to < now() ? () => showRange({ from: to, to: to + length }) : undefined}>Later</Button>
      <Button onClick={() => showRange({ from: from - length, to: Math.max(to, Math.min(now(), to + length)) })}>
        Zoom out
      </Button>
    </div>
  );
}

function Messages({ period, ...subject }: Subject & { period: Period }): VNode {
  const [retainedFrom, setRetainedFrom] = useState<string | null>();
  const [isExporting, setExporting] = useState(false);
  // A cursor is valid only with the range of its first page, so the two are kept together.
  const rows = usePages(`messages ${JSON.stringify(period)}`, async (next) => {
    const query: Fields = next ? JSON.parse(next) : bounds(rangeOf(period));
    const page = await api<TelemetryPage>(
      withParams(`/devices/${subject.path}/telemetry`, { ...query, max: PAGE_SIZE }),
    );
    setRetainedFrom(page.retainedFrom);
    return { rows: page.events, next: page.cursor && JSON.stringify({ ...query, cursor: page.cursor }) };
  });
  const save = async (): Promise<void> => {
    setExporting(true);
    await exportMessages(subject, bounds(rangeOf(period))).catch(notifyFailure);
    setExporting(false);
  };
  const actions = (
    <>
      {may("read-events") && <a href={withParams("#/live", { device: subject.id, last: 100 })}>Follow live</a>}
      <Button onClick={isExporting ? undefined : save}>Export CSV</Button>
      {copyButton("Copy command", () => command(subject, bounds(rangeOf(period))))}
    </>
  );
  const empty = rows.forward ? (
    <Empty title="No messages found so far">The next page searches further back.</Empty>
  ) : (
    <Empty title={rows.back ? "No earlier messages" : period ? "No messages in this range" : "No stored messages"}>
      {retainedFrom && `The stored events reach back to ${clock(retainedFrom)}.`}
    </Empty>
  );
  return (
    <Card title="Messages" actions={actions}>
      <Table
        label="Messages"
        rows={rows}
        rowKey={(event) => `${event.partition} ${event.sequenceNumber}`}
        columns={eventColumns(false)}
        detail={(event) => <pre>{pretty(event)}</pre>}
        empty={empty}
      />
    </Card>
  );
}

export function History(subject: Subject): VNode {
  const { params } = place.use();
  const period = periodIn(params);
  const latest = useLatest(subject.path);
  const isFixed = typeof period === "object";
  return (
    <>
      <div class="row">
        <Tabs
          look="chips"
          choices={{ "": "Latest", ...SPAN_LABELS }}
          current={isFixed ? "fixed" : params.since}
          link={(since) => linkWith({ since, from: "", to: "" })}
        />
        {editorButton("Choose range", "Choose a range", () => rangeEditor(subject, rangeOf(period)))}
        <Search name="field" label="Draw only this field" />
        <span class="soft minor">Drag in a chart to zoom</span>
      </div>
      {isFixed && <RangeSteps {...period} />}
      {!period && (params.since || params.from || params.to) && (
        <ErrorNotice error={new Error("The range in the address is not valid, so the latest messages are shown")} />
      )}
      <Charts {...subject} latest={latest.data} period={period} field={params.field} />
      <div class="split reverse">
        <LatestValues id={subject.id} latest={latest} />
        <Messages {...subject} period={period} />
      </div>
    </>
  );
}
