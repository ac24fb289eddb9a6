// A report as a chart and a table.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { measurementOperand } from "../../core/field-name";
import { count, NONE, plural } from "../../core/format";
import { PAGE_SIZE } from "../../core/http";
import { linkWith } from "../../core/location";
import { displayValue } from "../../core/measurements";
import { DAY, HOUR, type Range } from "../../core/scale";
import { Chart, type Point } from "../../parts/chart";
import { Card, type Content, Empty, Notice } from "../../parts/layout";
import { type Column, Table } from "../../parts/table";
import { badge } from "../../parts/values";
import { Warnings } from "../../parts/warnings";
import type { Report, ReportRow } from "../../schemas";

const MOST_LINES = 12;
const MOST_POINTS = 20_000;

export const AGGREGATES = {
  avg: "Average",
  min: "Minimum",
  max: "Maximum",
  sum: "Sum",
  count: "Count",
  first: "First",
  last: "Last",
  increase: "Increase of a counter",
};
type Aggregate = keyof typeof AGGREGATES;

/** `characters` is the length of the part of an ISO time that names a step, and `length` is in milliseconds. */
export const STEPS = new Map([
  ["1h", { label: "Hour", characters: 16, length: HOUR }],
  ["1d", { label: "Day", characters: 10, length: DAY }],
  ["1w", { label: "Week", characters: 10, length: 7 * DAY }],
  ["1month", { label: "Month", characters: 7, length: 31 * DAY }],
  ["1year", { label: "Year", characters: 4, length: 366 * DAY }],
]);

interface Props {
  report: Report;
  step: string;
}

/** Names a step in the report's zone. A time of day keeps its offset, because an hour can occur twice. */
function stepName(time: string, step: string): string {
  const { characters = 19 } = STEPS.get(step) ?? {};
  return time.slice(0, characters).replace("T", " ") + (characters > 10 ? ` UTC${time.slice(19).replace("Z", "")}` : "");
}

const format = ({ measurement, unit }: Report, aggregate: Aggregate, value?: number): string =>
  value === undefined || aggregate === "count"
    ? count(value)
    : displayValue(measurementOperand(measurement), value, unit);

/** Shows the whole days of the steps in a range. */
function zoom({ rows }: Report, range: Range): void {
  const dayOf = (row?: ReportRow): string => row?.time.slice(0, 10) ?? "";
  const inside = rows.filter(({ time }) => range.from <= Date.parse(time) && Date.parse(time) <= range.to);
  const to = dayOf(rows.find((row) => dayOf(row) > dayOf(inside.at(-1))));
  if (inside.length) location.assign(linkWith({ from: dayOf(inside[0]), ...(to && { to }) }));
}

function ReportChart({ report, step }: Props): Content {
  const { measurement, by, rows } = report;
  const aggregate = report.aggregates[0] as Aggregate;
  const lineOf = ({ group }: ReportRow): string | undefined =>
    by.length ? by.map((name) => group[name] ?? `no ${name}`).join(" · ") : undefined;
  const groups = [...new Set(rows.flatMap((row) => lineOf(row) ?? []))].sort();
  const lines = by.length ? groups.slice(0, MOST_LINES) : undefined;
  const points = rows.flatMap((row): Point[] => {
    const [value, line] = [row[aggregate], lineOf(row)];
    if (value === undefined || (line !== undefined && !lines?.includes(line))) return [];
    const label = stepName(row.time, step) + (row.complete ? "" : " · incomplete");
    return [{ time: Date.parse(row.time), value, line, label }];
  });
  if (points.length > MOST_POINTS) return <Notice tone="info" title="For a chart, choose a longer step or fewer days" />;
  const starts = [...new Set(rows.map(({ time }) => time))];
  const [first, last] = [Date.parse(starts[0] ?? ""), Date.parse(starts.at(-1) ?? "")];
  const length = STEPS.get(step)?.length ?? ((last - first) / (starts.length - 1) || DAY);
  // As many labels as fit on a phone. Those with a time of day are wider.
  const shares = length < DAY ? [0.25, 0.75] : [0.17, 0.5, 0.83];
  const labelled = new Set(shares.flatMap((share) => starts[Math.floor(share * starts.length)] ?? []));
  const hint = lines ? "Drag to zoom. The legend has the value of each last step" : "Drag to zoom";
  return (
    <Chart
      title={`${measurement} · ${AGGREGATES[aggregate]}`}
      lines={lines}
      points={points}
      range={{ from: first - length / 2, to: last + length / 2 }}
      value={plural(starts.length, STEPS.get(step)?.label.toLowerCase() ?? "step")}
      note={groups.length > MOST_LINES ? `${MOST_LINES} of ${plural(groups.length, "group")} drawn` : hint}
      format={(value) => format(report, aggregate, value)}
      longestGap={1.5 * length}
      timeLabels={[...labelled].map((time) => ({ time: Date.parse(time), label: stepName(time, step).slice(0, 16) }))}
      onZoom={(range) => zoom(report, range)}
    />
  );
}

function Rows({ report, step }: Props): VNode {
  const { rows, by, timeZone } = report;
  const aggregates = report.aggregates as Aggregate[];
  const [paged, setPaged] = useState({ report, start: 0 });
  const start = paged.report === report ? paged.start : 0;
  const turn = (to: number): (() => void) | undefined =>
    to >= 0 && to < rows.length ? () => setPaged({ report, start: to }) : undefined;
  const page = {
    data: rows.slice(start, start + PAGE_SIZE),
    number: start / PAGE_SIZE + 1,
    back: turn(start - PAGE_SIZE),
    forward: turn(start + PAGE_SIZE),
  };
  const hasIncrease = aggregates.includes("increase");
  const incomplete = rows.filter((row) => !row.complete).length;
  return (
    <Card title="Rows" note={`${plural(rows.length, "row")}, in the time zone ${timeZone}`}>
      {incomplete > 0 && (
        <Notice tone="info" title={`${plural(incomplete, "row")} ${incomplete > 1 ? "are" : "is"} incomplete`}>
          A step is incomplete if it has not ended, is cut by the range, or has expired or unreadable messages, bad times
          or readings of deleted devices.
          {hasIncrease && " It is also incomplete if a counter was reset, has jumped, or lacks a reading before or after the step."}
        </Notice>
      )}
      <Table
        label="Report"
        stacked
        rows={page}
        empty={<Empty title="No readings">No stored message of these devices has a reading in this range.</Empty>}
        columns={[
          [STEPS.get(step)?.label ?? "Time", (row) => <b>{stepName(row.time, step)}</b>],
          ...by.map((name): Column<ReportRow> => [name, (row) => row.group[name] ?? NONE, "wrap"]),
          ...aggregates.map(
            (name): Column<ReportRow> => [AGGREGATES[name], (row) => format(report, name, row[name]), "number"],
          ),
          ["Sensors", (row) => count(row.sensors), "number"],
          hasIncrease && ["Resets", (row) => count(row.resets), "number"],
          ["State", (row) => (row.complete ? "Complete" : badge("incomplete", "warn")), "untitled"],
        ]}
      />
    </Card>
  );
}

export const Result = (props: Props): VNode => (
  <div class="stack report">
    <Warnings warnings={props.report.warnings} />
    {props.report.rows.length > 0 && <ReportChart {...props} />}
    <Rows {...props} />
  </div>
);
