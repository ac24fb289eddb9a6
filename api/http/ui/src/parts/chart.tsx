import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { clock, count, exact, NONE, short } from "../core/format";
import { type Range, timeTicks, valueTicks } from "../core/scale";
import { type Content, Stat } from "./layout";

export interface Point {
  time: number;
  value: number;
  /** Present if `value` is the mean of several values. */
  spread?: { count: number; min: number; max: number };
  /** Its line, in a chart that has several. */
  line?: string;
  /** Replaces its time in the readout, for a point that stands for an interval. */
  label?: string;
}

interface Props {
  title: string;
  subtitle?: string;
  /** The names of the lines, if there are several. */
  lines?: string[];
  /** The oldest first. */
  points: Point[];
  range: Range;
  /** Stands above the chart, with `note`, while no point is picked. */
  value: string;
  note?: string;
  format?: (value: number) => string;
  /** The line is interrupted between points that are further apart than this. */
  longestGap: number;
  isFromZero?: boolean;
  /** Values that are marked with a line. The value axis includes them. */
  thresholds?: number[];
  /** The labels of the time axis. By default, they are round local times. */
  timeLabels?: { time: number; label: string }[];
  onZoom: (range: Range) => void;
  actions?: Content;
  /** Stands below the chart. */
  children?: Content;
}

/** A drag across fewer percent of the width is a click. */
const SHORTEST_DRAG = 2;
/** Each point is marked in a series of at most this length. */
const MOST_DOTS = 40;
/** Further lines repeat these colours, and are dotted. */
const HUES = [270, 50, 155, 345, 215, 100];

const colorOf = (index: number): string => `oklch(0.62 0.17 ${HUES[index % HUES.length]})`;
const lowOf = (point: Point): number => point.spread?.min ?? point.value;
const highOf = (point: Point): number => point.spread?.max ?? point.value;
const tickLabel = (value: number): string => (Number(value.toPrecision(3)) === value ? short(value) : exact(value));

function splitAtGaps(points: Point[], longestGap: number): Point[][] {
  const runs: Point[][] = [];
  let previous = -Infinity;
  for (const point of points) {
    if (point.time - previous > longestGap) runs.push([]);
    runs.at(-1)?.push(point);
    previous = point.time;
  }
  return runs;
}

function percentAt({ clientX, currentTarget }: PointerEvent): number {
  const { left, width } = (currentTarget as Element).getBoundingClientRect();
  return Math.min(100, Math.max(0, (100 * (clientX - left)) / width));
}

const describe = ({ time, spread, line, label }: Point): string =>
  (line ? `${line} · ` : "") +
  (label ?? clock(time)) +
  (spread ? ` · mean of ${count(spread.count)}, ${exact(spread.min)} to ${exact(spread.max)}` : "");

/** The value axis, and the positions of times and values in percent of the plot. */
interface Scales {
  low: number;
  high: number;
  ticks: number[];
  x: (time: number) => number;
  y: (value: number) => number;
}

function scalesOf({ points, range, isFromZero, thresholds = [] }: Props): Scales {
  const low = points.length ? Math.min(...points.map(lowOf)) : 0;
  const high = points.length ? Math.max(...points.map(highOf)) : 0;
  const isWhole = points.every((point) => Number.isInteger(lowOf(point)) && Number.isInteger(highOf(point)));
  const shown = points.length || !thresholds.length ? [low, high, ...thresholds] : thresholds;
  const ticks = valueTicks(isFromZero ? 0 : Math.min(...shown), Math.max(...shown), isWhole ? 1 : 0);
  const bottom = ticks[0] ?? 0;
  const top = ticks.at(-1) ?? 1;
  return {
    low,
    high,
    ticks,
    x: (time) => Math.max(0, (100 * (time - range.from)) / (range.to - range.from)),
    y: (value) => 100 * ((top - value) / (top - bottom)) || 0,
  };
}

function plot(props: Props, { low, high, ticks, x, y }: Scales): VNode {
  const { title, points, lines, longestGap, isFromZero, thresholds, format = exact } = props;
  const trace = (run: Point[], pick = (point: Point): number => point.value): string =>
    run.map((point) => `${x(point.time).toFixed(2)} ${y(pick(point)).toFixed(1)}`).join(" ");
  const area = (run: Point[]): string =>
    `M${trace(run, highOf)} ${trace(run.toReversed(), isFromZero ? () => 0 : lowOf)}Z`;
  const draw = (name: string | undefined, index: number): VNode => {
    const own = points.filter((point) => point.line === name);
    const runs = splitAtGaps(own, longestGap);
    const dots = runs.filter((run) => run.length === 1 || own.length <= MOST_DOTS).flat();
    return (
      <g key={name} style={{ color: lines && colorOf(index) }}>
        <path class="area" d={runs.map(area).join("")} />
        <path class="line" d={runs.map((run) => `M${trace(run)}`).join("")} />
        <path class="line dots" d={dots.map((point) => `M${trace([point])}h.001`).join("")} />
      </g>
    );
  };
  const summary = points.length ? `from ${format(low)} to ${format(high)}` : "no values";
  return (
    <svg viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label={`${title}: ${summary}`}>
      <path class="rules" d={ticks.map((tick) => `M0 ${y(tick)}H100`).join("")} />
      {thresholds?.map((value, index) => (
        <path key={index} class="threshold bad" d={`M0 ${y(value)}H100`} />
      ))}
      {(lines ?? [undefined]).map(draw)}
    </svg>
  );
}

/** Names each line, with its value at the picked point's time, or else its last one. */
function legend({ lines, points, longestGap, format = count }: Props, picked?: Point): Content {
  const recent = points.filter(({ time }) => !picked || (time <= picked.time && picked.time - time <= longestGap));
  const lastValue = (name: string): string => {
    const point = recent.findLast(({ line }) => line === name);
    return point ? format(point.value) : NONE;
  };
  const entries = lines?.map((name, index) => (
    <span key={name}>
      <i style={{ color: colorOf(index) }} />
      {name} <strong>{lastValue(name)}</strong>
    </span>
  ));
  return entries && <div class="row legend">{entries}</div>;
}

/** A series over time. The pointer or the arrow keys pick a point, and dragging zooms. */
export function Chart(props: Props): VNode {
  const { title, points, range, value, note, format, onZoom } = props;
  const [pointer, setPointer] = useState<number>();
  const [dragStart, setDragStart] = useState<number>();
  const scales = scalesOf(props);
  const { ticks, x, y } = scales;
  const distances = pointer === undefined ? [] : points.map((point) => Math.abs(x(point.time) - pointer));
  const index = distances.indexOf(Math.min(...distances));
  const picked = points[index];
  const shown = picked ? (format ?? (picked.spread ? count : exact))(picked.value) : value;
  const timeAt = (percent: number): number => range.from + ((range.to - range.from) * percent) / 100;
  const press = (event: PointerEvent): void => {
    if (event.button) return;
    (event.currentTarget as Element).setPointerCapture(event.pointerId);
    setDragStart(percentAt(event));
    setPointer(percentAt(event));
  };
  const release = (event: PointerEvent): void => {
    const end = percentAt(event);
    setDragStart(undefined);
    if (dragStart === undefined || Math.abs(end - dragStart) < SHORTEST_DRAG) return;
    onZoom({
      from: Math.floor(timeAt(Math.min(dragStart, end))),
      to: Math.ceil(timeAt(Math.max(dragStart, end))),
    });
  };
  return (
    <Stat title={title} subtitle={props.subtitle} value={shown} actions={props.actions}>
      <div class="soft readout">{picked ? describe(picked) : note}</div>
      <div class="chart">
        <div class="value-axis" aria-hidden="true">
          {ticks.map((tick) => (
            <span key={tick}>{tickLabel(tick)}</span>
          ))}
        </div>
        <div
          class="plot"
          onPointerDown={press}
          onPointerUp={release}
          onPointerCancel={() => setDragStart(undefined)}
          onPointerMove={(event) => setPointer(percentAt(event))}
          onPointerLeave={(event) => event.pointerType === "touch" || setPointer(undefined)}
        >
          {plot(props, scales)}
          {picked && <i style={{ left: `${x(picked.time)}%`, top: `${y(picked.value)}%` }} />}
          {dragStart !== undefined && pointer !== undefined && (
            <div style={{ left: `${Math.min(dragStart, pointer)}%`, width: `${Math.abs(pointer - dragStart)}%` }} />
          )}
          <input
            type="range"
            aria-label={`Points of ${title}`}
            aria-valuetext={picked ? `${shown}, ${describe(picked)}` : shown}
            max={points.length}
            value={picked ? index : points.length}
            onInput={({ currentTarget }) => {
              // Several lines have points at the same time, which count as one step.
              const point = points.slice(currentTarget.valueAsNumber).find(({ time }) => time !== picked?.time);
              setPointer(point && x(point.time));
            }}
            onBlur={() => setPointer(undefined)}
          />
        </div>
        <div class="time-axis" aria-hidden="true">
          {(props.timeLabels ?? timeTicks(range)).map(({ time, label }) => (
            <span key={time} style={{ left: `${x(time)}%` }} hidden={x(time) > 95}>
              {label}
            </span>
          ))}
        </div>
      </div>
      {legend(props, picked)}
      {props.children}
    </Stat>
  );
}
