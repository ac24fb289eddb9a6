// A device's measurements, each in a chart with a line for each sensor.
import type { VNode } from "preact";
import { measurementOperand } from "../../core/field-name";
import { clock, NONE, plural } from "../../core/format";
import { api, retryThrottled } from "../../core/http";
import { useLoad } from "../../core/load";
import { encode, withParams } from "../../core/location";
import { definitionOf, type Measurement, useMeasurements, withUnit } from "../../core/measurements";
import { DAY, HOUR, MINUTE, type Range, SECOND } from "../../core/scale";
import { now } from "../../core/session";
import { Chart, type Point } from "../../parts/chart";
import { ErrorNotice } from "../../parts/layout";
import type { FleetDevice, Reading, ReadingPage, TelemetryPage } from "../../schemas";
import { type ChartRule, ruleLegend, thresholdButton } from "../alarms/chart-rules";
import { invalidMark } from "../fleet/columns";
import { MOST_COLUMNS, readFleet } from "../fleet/query";
import { exportButton } from "./export-readings";
import { iso, longestGap, type Period, rangeAround, rangeOf, seriesRefresh, seriesStep } from "./period";
import type { Subject } from "./subject";

const MOST_LINES = 12;
const KEPT_STEPS: Record<string, number | undefined> = { "1m": MINUTE, "5m": 5 * MINUTE, "1h": HOUR };

interface Measured {
  /** The measurements that the device sends. */
  definitions: Measurement[];
  /** The other kept measurements, of which the device may have summaries. */
  silent: Measurement[];
  /** The device's rows of the fleet's table, which have each sensor's latest readings. */
  rows: FleetDevice[];
  isReady: boolean;
}

export function useMeasured(id: string | false): Measured {
  const all = useMeasurements().data ?? [];
  const operands = all.map(({ name }) => measurementOperand(name));
  const key = id && operands.length > 0 && JSON.stringify([id, operands]);
  const { data, error } = useLoad(key, async () => {
    const groups = Map.groupBy(operands, (_, index) => Math.floor(index / MOST_COLUMNS)).values();
    const pages = await Promise.all([...groups].map((field) => readFleet({ device: `${id}`, field, max: 1000 })));
    return pages.flatMap((page) => page.devices);
  });
  const rows = data ?? [];
  const definitions = all.filter(({ name }) => rows.some(({ readings }) => readings?.[name]));
  const silent = data ? all.filter((one) => one.keep && !definitions.includes(one)) : [];
  return { definitions, silent, rows, isReady: !key || Boolean(data ?? error) };
}

/** Returns the range of the last messages, from the oldest reading in them if that has a time of its own. */
async function recentRange(id: string, { name, sources }: Measurement, latestTime: number): Promise<Range> {
  const route = `/devices/${encode(id)}`;
  const page = await api<TelemetryPage>(`${route}/telemetry`);
  const range = rangeAround(page);
  // A customer is not told the sources.
  if (sources.length && !sources.some((source) => source.time)) return range;
  // A device with more messages than a page has many readings. They are read only if the chart would be empty.
  if (page.cursor && latestTime >= range.from) return range;
  const { readings } = await api<ReadingPage>(withParams(`${route}/readings`, { measurement: name }));
  return { ...range, from: Math.min(range.from, ...readings.map(({ time }) => Date.parse(time))) };
}

/** Returns the latest reading of each row that has one. A point's line is its sensor. */
export const latestPoints = (rows: FleetDevice[], name: string): Point[] =>
  rows.flatMap(({ sensor, readings }) => {
    const reading = readings?.[name];
    return reading ? [{ line: sensor ?? "", value: Number(reading.value), time: Date.parse(reading.time) }] : [];
  });

/** Ends each line at its latest reading, where that is in the range and would be hidden in a mean. */
export function withLatest(points: Point[], latest: Point[], { from, to }: Range): Point[] {
  const isHidden = ({ line, time }: Point): boolean =>
    from <= time && time < to && Boolean(points.findLast((point) => point.line === line)?.spread);
  return [...points, ...latest.filter(isHidden)].sort((a, b) => a.time - b.time);
}

/** Returns a point for each sensor and step, the oldest first. A point's line is its sensor. */
export async function loadReadings(id: string, name: string, range: Range, isWanted: () => boolean): Promise<Point[]> {
  const step = seriesStep(range);
  const keptStep = KEPT_STEPS[definitionOf(measurementOperand(name))?.keep?.step ?? ""];
  const fine = keptStep && step >= keptStep ? undefined : await loadSteps(id, name, range, step, isWanted);
  if (fine && !(keptStep && fine.hasWarnings)) return fine.points;
  // Summaries serve only whole kept steps. They are drawn where the events have expired.
  const unit = keptStep ?? step;
  const whole = { from: Math.floor(range.from / unit) * unit, to: Math.ceil(range.to / unit) * unit };
  const { points } = await loadSteps(id, name, whole, Math.max(step, unit), isWanted);
  const finer = fine?.points ?? [];
  const end = finer[0]?.time ?? range.to;
  return [...points.filter(({ time }) => range.from <= time && time < end), ...finer];
}

async function loadSteps(
  id: string,
  name: string,
  { from, to }: Range,
  step: number,
  isWanted: () => boolean,
): Promise<{ points: Point[]; hasWarnings: boolean }> {
  const query = { measurement: name, from: iso(from), to: iso(to), step: `${step / SECOND}s` };
  const entries: Reading[] = [];
  let page: ReadingPage | undefined;
  do {
    const path = withParams(`/devices/${encode(id)}/readings`, { ...query, cursor: page?.cursor });
    page = await retryThrottled(() => api<ReadingPage>(path));
    entries.push(...page.readings);
  } while (page.cursor && isWanted());
  // During an upgrade from 0.7, steps come in pages by arrival, so they can recur, and lack the times of their readings.
  const steps = Map.groupBy(entries, ({ sensor, time }) => `${time} ${sensor}`).values();
  const points = [...steps].map(mergeSteps).sort((a, b) => a.time - b.time);
  return { points, hasWarnings: Boolean(page.warnings?.length) };
}

function mergeSteps(steps: Reading[]): Point {
  const spread = { count: 0, min: Infinity, max: -Infinity };
  let total = 0;
  for (const { avg = 0, min = 0, max = 0, count = 0 } of steps) {
    total += avg * count;
    spread.count += count;
    spread.min = Math.min(spread.min, min);
    spread.max = Math.max(spread.max, max);
  }
  const { sensor = "", time = "", firstTime = time, lastTime = time } = steps[0] ?? {};
  const label = firstTime === lastTime ? undefined : `${clock(firstTime)} to ${clock(lastTime)}`;
  const point = { time: Date.parse(firstTime), line: sensor, label };
  return spread.min === spread.max ? { ...point, value: spread.min } : { ...point, value: total / spread.count, spread };
}

interface Props {
  subject: Subject;
  definition: Measurement;
  rows: FleetDevice[];
  period: Period;
  rules: ChartRule[];
  onZoom: (range: Range) => void;
}

export function MeasurementChart({ subject, definition, rows, period, rules, onZoom }: Props): VNode | null {
  const { name } = definition;
  const latest = latestPoints(rows, name);
  const times = latest.map(({ time }) => time);
  const { data, error } = useLoad<{ range: Range; points: Point[] }>(
    JSON.stringify([subject.id, definition, period]),
    async (preview) => {
      const range = rangeOf(period) ?? (await recentRange(subject.id, definition, Math.max(...times)));
      return { range, points: await loadReadings(subject.id, name, range, () => preview()) };
    },
    seriesRefresh(period),
  );
  const { range = { from: now() - DAY, to: now() }, points: all = [] } = data ?? {};
  if (!latest.length && !all.length && !error) return null;
  const alarmed = rules.flatMap((rule) => rule.alarms.map(({ sensor }) => sensor));
  const sensors = [...new Set([...latest, ...all].map(({ line = "" }) => line))].sort();
  const lines = [...new Set([...sensors.filter((sensor) => alarmed.includes(sensor)), ...sensors])].slice(0, MOST_LINES);
  const points = withLatest(all, latest, range).filter(({ line = "" }) => lines.includes(line));
  const gaps = [...Map.groupBy(points, ({ line }) => line).values()].map((own) => longestGap(range, own));
  gaps.push(2 * (KEPT_STEPS[definition.keep?.step ?? ""] ?? 0));
  const format = (value: number): string => withUnit(value, definition);
  const values = latest.map(({ value }) => value);
  const extremes = values.length ? [Math.min(...values), Math.max(...values)] : [];
  const value = [...new Set(extremes.map(format))].join(" to ") || NONE;
  const note = [
    times.length > 0 && `Latest, at ${clock(Math.max(...times))}`,
    lines.length < sensors.length && `${lines.length} of ${plural(sensors.length, "sensor")} drawn`,
    data && !points.length && "No values in this range",
  ];
  const hasLines = sensors.length > 1;
  return (
    <Chart
      title={name}
      subtitle={hasLines ? undefined : sensors[0]}
      lines={hasLines ? lines.sort() : undefined}
      points={hasLines ? points : points.map((point) => ({ ...point, line: undefined }))}
      range={range}
      value={value}
      note={note.filter(Boolean).join(" · ")}
      format={format}
      longestGap={Math.max(...gaps)}
      thresholds={rules.flatMap((rule) => rule.threshold ?? [])}
      onZoom={onZoom}
      actions={thresholdButton(subject, { name: measurementOperand(name), events: [], latest: value }, rules)}
    >
      <ErrorNotice error={error} />
      {rows.map((row) => invalidMark(name, row.readings?.[name], row.sensor))}
      {rules.map(ruleLegend)}
      {data && <div class="row end">{exportButton(measurementOperand(name), [{ id: subject.id }], range)}</div>}
    </Chart>
  );
}
