// The latest value of each of a device's fields, and charts of the numeric ones.
import type { VNode } from "preact";
import { measurementOperand, readsField, shortName, splitName } from "../../core/field-name";
import { cell, clock, NONE, sum } from "../../core/format";
import { api, apiExact, retryThrottled } from "../../core/http";
import { type Loaded, type Preview, part, useApi, useLoad } from "../../core/load";
import { deviceLink, linkWith, withParams } from "../../core/location";
import { displayValue, type Measurement, selects } from "../../core/measurements";
import { type Range, SECOND } from "../../core/scale";
import { Chart, type Point } from "../../parts/chart";
import { Card, Empty, ErrorNotice } from "../../parts/layout";
import { Table } from "../../parts/table";
import { ago, code, wholeWords } from "../../parts/values";
import type { AlarmRule, Event, LatestTelemetry, TelemetryPage, TelemetrySeries } from "../../schemas";
import { type ChartRule, ruleLegend, thresholdButton, useChartRules, useDeviceRules } from "../alarms/chart-rules";
import { fieldsOf, isMetadata, numberIn, withoutPositions } from "./fields";
import { MeasurementChart, useMeasured } from "./measurements";
import { iso, longestGap, type Period, rangeAround, rangeOf, seriesRefresh, seriesStep } from "./period";
import type { Subject } from "./subject";

const MOST_CHARTS = 12;
/** In a chart's subtitle, a UUID would push out the levels that tell topics apart. */
const UUID = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/g;

export interface Reading {
  name: string;
  value: unknown;
  time: string;
}

const isNumeric = ({ value }: Reading): boolean => numberIn(value) !== undefined;

const readingsIn = ({ fields }: LatestTelemetry): Reading[] =>
  withoutPositions(Object.entries(fields).map(([name, { value, time }]) => ({ name, value, time })));

/** `ignored` counts the recent messages that have no fields. */
export function useLatest(path: string): Loaded<Reading[]> & { ignored?: number } {
  const loaded = useLoad(path, () => apiExact<LatestTelemetry>(`/devices/${path}/telemetry/latest`));
  return { ...part(loaded, readingsIn), ignored: loaded.data?.ignored };
}

interface Series extends Pick<TelemetrySeries, "points" | "cursor"> {
  range: Range;
  events: Event[];
  /** The newest messages in the range, the oldest first. */
  messages: { time: number; fields: Map<string, unknown> }[];
}

/** Returns the fields of events, the oldest first. Events of the same millisecond are spread over it. */
const messagesOf = (events: Event[]): Series["messages"] =>
  [...Map.groupBy(events.toReversed(), (event) => Date.parse(event.enqueuedTimeUtc))].flatMap(([time, batch]) =>
    batch.map((event, index) => ({ time: time + index / batch.length, fields: fieldsOf(event) })),
  );

const readPage = <T,>(path: string): Promise<T> => retryThrottled(() => api<T>(path));

export async function loadSeries(
  path: string,
  period: Period,
  names: string[],
  preview: Preview<Series>,
): Promise<Series> {
  const route = `/devices/${path}/telemetry`;
  const chosen = rangeOf(period);
  const times = chosen && { from: iso(chosen.from), to: iso(chosen.to) };
  let page: TelemetryPage | undefined;
  // The messages of a silent device may be several pages back.
  do {
    page = await readPage<TelemetryPage>(withParams(route, { ...times, fields: "true", cursor: page?.cursor }));
  } while (page.cursor && !page.events.length && preview());
  const range = chosen ?? rangeAround(page);
  const query = withParams(`${route}/series`, {
    from: iso(range.from),
    to: iso(range.to),
    step: `${seriesStep(range) / SECOND}s`,
    aggregate: "avg,min,max,count",
    field: names,
  });
  const newest = await readPage<TelemetrySeries>(`${query}&paged=true`);
  let series: Series = { ...newest, range, events: page.events, messages: messagesOf(page.events) };
  while (series.cursor && preview(series)) {
    const { points, cursor } = await readPage<TelemetrySeries>(`${query}&paged=true&cursor=${series.cursor}`);
    series = { ...series, points: [...points, ...series.points], cursor };
  }
  return series;
}

/** Returns a point for each value if the messages hold all of them, and otherwise one for each step. */
export function pointsOf({ points, messages }: Series, name: string): Point[] {
  const values = messages.flatMap(({ time, fields }) => {
    const value = numberIn(fields.get(name));
    return value === undefined ? [] : [{ time, value }];
  });
  if (values.length === sum(points, ({ field, count }) => (field === name ? count : 0))) return values;
  return points.flatMap(({ field, time, avg, min, max, count }): Point[] => {
    if (field !== name || avg == null || min == null || max == null || !count) return [];
    return [
      { time: Date.parse(time), ...(min === max ? { value: min } : { value: avg, spread: { count, min, max } }) },
    ];
  });
}

interface ChartsProps extends Subject {
  latest?: Reading[];
  period?: Period;
  /** The only field to draw. It need not be among the latest. */
  field?: string;
}

/** Returns whether numbers both rise and fall, unlike a constant or a counter. */
function varies(values: number[]): boolean {
  const steps = values.slice(1).map((value, index) => Math.sign(value - (values[index] ?? 0)));
  return steps.includes(1) && steps.includes(-1);
}

/** Returns the numeric fields: those that rules read, then those that vary, and metadata last. */
function chartedFields(id: string, latest: Reading[], events: Event[], rules: AlarmRule[]): string[] {
  const messages = events.map(fieldsOf);
  const rank = ({ name, value }: Reading): number => {
    if (rules.some(({ raiseWhen }) => readsField(raiseWhen ?? "", name, id))) return 0;
    if (isMetadata(name)) return 4;
    if (name.includes("[*]") || varies(messages.flatMap((fields) => numberIn(fields.get(name)) ?? []))) return 1;
    // Many strings are ids or versions.
    return typeof value === "string" ? 3 : 2;
  };
  const numeric = latest.filter(isNumeric).filter(({ name }) => !(name.includes("[*]") && isMetadata(name)));
  const ranks = new Map(numeric.map((reading) => [reading.name, rank(reading)]));
  return [...ranks.keys()].sort((a, b) => (ranks.get(a) ?? 0) - (ranks.get(b) ?? 0));
}

/** A customer is not told the sources. The field with the measurement's name would get a second chart with that title. */
const sourcesOf = ({ name, sources }: Measurement): Measurement["sources"] =>
  sources.length ? sources : [{ path: name }];

export function Charts({ id, module, path, latest = [], period, field }: ChartsProps): VNode {
  const deviceRules = useDeviceRules(id);
  // The order is decided once, so that charts do not move while they are read.
  const sample = useApi<TelemetryPage>(!field && latest.length > 0 && `/devices/${path}/telemetry?fields=true`, 0);
  const ordered = sample.data || sample.error ? chartedFields(id, latest, sample.data?.events ?? [], deviceRules) : [];
  const { definitions, silent, rows, isReady } = useMeasured(!module && !field && id);
  const measured = period ? [...definitions, ...silent] : definitions;
  const sources = definitions.flatMap(sourcesOf);
  const others = isReady ? ordered.filter((name) => !sources.some((source) => selects(source, name, id))) : [];
  const names = field ? [field] : others.slice(0, MOST_CHARTS);
  const refresh = seriesRefresh(period);
  const key = names.length > 0 && JSON.stringify([path, period, names.toSorted()]);
  const { data, error } = useLoad<Series>(key, (preview) => loadSeries(path, period, names, preview), refresh);
  const incomplete = data?.cursor && (error ? "Earlier values are missing" : "Loading earlier values…");
  const subject = { id, module, path };
  const rulesOf = useChartRules(subject, deviceRules);
  // The chart of a measurement replaces those of its fields, so it shows their rules too.
  const measurementRules = (definition: Measurement): ChartRule[] => [
    ...rulesOf({ name: measurementOperand(definition.name), events: [] }),
    ...latest.flatMap((reading) => {
      const source = sourcesOf(definition).find((one) => selects(one, reading.name, id));
      const isConverted = Boolean(source?.scale ?? source?.offset ?? source?.value);
      return source ? rulesOf({ name: reading.name, events: sample.data?.events ?? [], isConverted }) : [];
    }),
  ];
  const zoom = ({ from, to }: Range): void =>
    location.assign(withParams(deviceLink(id, "telemetry"), { module, field, from: iso(from), to: iso(to) }));
  const fieldChart = (series: Series, name: string): VNode => {
    const points = pointsOf(series, name);
    const reading = latest.find((one) => one.name === name);
    const charted = { name, events: series.events, latest: reading?.value };
    const [title, topic] = splitName(name, id);
    const rules = rulesOf(charted);
    const note = [
      reading && `Latest, at ${clock(reading.time)}`,
      incomplete || (!points.length && "No values in this range"),
    ];
    return (
      <Chart
        key={name}
        title={title}
        subtitle={topic?.replace(UUID, "…")}
        points={points}
        range={series.range}
        value={reading ? displayValue(name, reading.value) : NONE}
        note={note.filter(Boolean).join(" · ")}
        longestGap={longestGap(series.range, points)}
        thresholds={rules.flatMap((rule) => rule.threshold ?? [])}
        onZoom={zoom}
        actions={thresholdButton(subject, charted, rules)}
      >
        {rules.map(ruleLegend)}
      </Chart>
    );
  };
  return (
    <>
      <ErrorNotice error={error} />
      {key && !data && !error && <div class="card empty soft loading">Loading…</div>}
      {(data || measured.length > 0) && (
        <div class="charts wide">
          {measured.map((definition) => (
            <MeasurementChart
              key={definition.name}
              {...{ subject, definition, rows, period }}
              rules={measurementRules(definition)}
              onZoom={zoom}
            />
          ))}
          {data && names.map((name) => fieldChart(data, name))}
        </div>
      )}
    </>
  );
}

export function LatestValues({ id, latest }: { id: string; latest: Loaded<Reading[]> }): VNode {
  const names = latest.data?.map(({ name }) => name) ?? [];
  const label = (row: Reading): VNode => {
    const text = wholeWords(shortName(row.name, names, id));
    return <span title={row.name}>{isNumeric(row) ? <a href={linkWith({ field: row.name })}>{text}</a> : text}</span>;
  };
  return (
    <Card title="Latest values" note="In the last 100 messages">
      <Table
        label="Latest values"
        rows={latest}
        empty={<Empty title="No values">The fields of messages appear here.</Empty>}
        columns={[
          ["Field", label, "wrap"],
          ["Value", (row) => code(wholeWords(cell(row.value))), "wrap"],
          ["Sent", (row) => ago(row.time)],
        ]}
      />
    </Card>
  );
}
