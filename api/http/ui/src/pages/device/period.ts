// The period that a device's charts show, and the step, gaps and refresh interval that follow from it.
import { MINUTE, type Range, SECOND, timeStep } from "../../core/scale";
import { now } from "../../core/session";
import type { Point } from "../../parts/chart";
import type { TelemetryPage } from "../../schemas";

const MOST_POINTS = 360;
/** A pause of this many usual intervals interrupts a line. */
const GAP_FACTOR = 5;

/** A fixed range, the milliseconds before now, or undefined for the time of the last 100 messages. */
export type Period = Range | number | undefined;

export const iso = (time: number): string => new Date(time).toISOString();

export const rangeOf = (period: Period): Range | undefined =>
  typeof period === "number" ? { from: now() - period, to: now() + SECOND } : period;

export function rangeAround({ events }: TelemetryPage): Range {
  const times = events.map((event) => Date.parse(event.enqueuedTimeUtc));
  const to = (times[0] ?? now()) + 1;
  return { from: times.length > 1 ? Math.min(...times) : to - 10 * SECOND, to };
}

export const seriesStep = (range: Range): number => Math.max(SECOND, timeStep(range, MOST_POINTS));

function medianInterval(points: Point[]): number {
  const intervals = points.slice(1).map((point, index) => point.time - (points[index]?.time ?? 0));
  return intervals.sort((a, b) => a - b)[intervals.length >> 1] ?? 0;
}

export const longestGap = (range: Range, points: Point[]): number =>
  GAP_FACTOR * Math.max(seriesStep(range), medianInterval(points));

/** A series costs in proportion to its range, so it is read again only when it can have another point. */
export function seriesRefresh(period: Period): number | undefined {
  const range = rangeOf(period);
  return range && (range.to < now() ? 0 : Math.min(5 * MINUTE, seriesStep(range) + SECOND));
}
