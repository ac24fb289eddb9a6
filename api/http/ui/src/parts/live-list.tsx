import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { count, pretty } from "../core/format";
import type { Numbered, Stream } from "../core/stream";
import { Button } from "./controls";
import type { Content } from "./layout";
import { copyButton } from "./overlay";
import { type Column, Table } from "./table";
import { badge } from "./values";

interface Props<T> {
  label: string;
  stream: Stream<T>;
  columns: (Column<T> | false)[];
  empty: Content;
  /** The command that shows the same in a terminal. */
  command: string;
  /** Combines rows for display. Copied JSON has them all. */
  fold?: (rows: Numbered<T>[]) => Numbered<T>[];
  /** The filters. */
  children?: Content;
}

const withoutSerial = <T,>({ serial: _, ...record }: Numbered<T>): unknown => record;

/** The newest records of a stream. It holds still while it is paused, which opening a record does too. */
export function LiveList<T>({ label, stream, columns, empty, command, fold, children }: Props<T>): VNode {
  const [frozen, setFrozen] = useState<Stream<T>>();
  useLayoutEffect(() => setFrozen(undefined), [stream]);
  const shown = frozen ?? stream;
  const pause = (): void => setFrozen({ ...stream });
  const state = frozen ? badge("paused") : stream.error ? badge("interrupted", "bad") : badge("live", "good");
  const summary = [
    frozen ? `${count(stream.received - frozen.received)} new` : `${count(stream.received)} received`,
    stream.skipped && `${count(stream.skipped)} skipped`,
    stream.unavailable.length && `waiting for ${stream.unavailable.join(", ")}`,
  ];
  return (
    <div class="card" onClickCapture={({ target }) => !frozen && (target as Element).closest(".toggle") && pause()}>
      {children && <div class="bar">{children}</div>}
      <div class="bar">
        {state}
        <span class="soft grow">{summary.filter(Boolean).join(" · ")}</span>
        <Button onClick={frozen ? () => setFrozen(undefined) : pause}>{frozen ? "Resume" : "Pause"}</Button>
        {copyButton("Copy JSON", () => pretty(shown.data?.map(withoutSerial) ?? []))}
        {copyButton("Copy command", () => command)}
      </div>
      <Table<Numbered<T>>
        label={label}
        stacked
        rows={fold && shown.data ? { ...shown, data: fold(shown.data) } : shown}
        rowKey={(row) => row.serial}
        columns={columns}
        empty={empty}
        detail={(row) => <pre>{pretty(withoutSerial(row))}</pre>}
      />
    </div>
  );
}
