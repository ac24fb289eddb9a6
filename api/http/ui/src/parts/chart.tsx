import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { clock, count } from "../core/format";
import { Stat } from "./layout";

export type Point = [time: number, value: number];

interface Props {
  title: string;
  /** The oldest first. */
  points: Point[];
  format?: (value: number | undefined) => string;
  note?: string;
  /** A small chart from zero, without axes. */
  isSparkline?: boolean;
}

/** The newest value of a series above its line. The pointer picks an earlier one. */
export function Chart({ title, points, format = count, note, isSparkline }: Props): VNode {
  const [pointer, setPointer] = useState<number>();
  const values = points.map(([, value]) => value);
  const [first, last] = [points[0]?.[0] ?? 0, points.at(-1)?.[0] ?? 0];
  const [low, high] = [isSparkline ? 0 : Math.min(...values), Math.max(...values)];
  const x = (time: number): number => (last > first ? (100 * (time - first)) / (last - first) : 100);
  const y = (value: number): number => (high > low ? 92 - (84 * (value - low)) / (high - low) : isSparkline ? 92 : 50);
  const line = points.map(([time, value]) => `${x(time).toFixed(2)} ${y(value).toFixed(1)}`).join(" ");
  const picked = pointer === undefined ? undefined : points.find(([time]) => x(time) >= pointer);
  const marked = picked ?? points.at(-1);
  const follow = ({ clientX, currentTarget }: PointerEvent): void => {
    const { left, width } = (currentTarget as Element).getBoundingClientRect();
    setPointer((100 * (clientX - left)) / width);
  };
  return (
    <Stat title={title} value={format(marked?.[1])} note={picked ? `at ${clock(picked[0])}` : note}>
      <div
        class={isSparkline ? "plot" : "plot tall"}
        onPointerMove={follow}
        onPointerLeave={() => setPointer(undefined)}
      >
        {marked && (
          <>
            <svg
              viewBox="0 0 100 100"
              preserveAspectRatio="none"
              role="img"
              aria-label={`${title}: from ${format(Math.min(...values))} to ${format(high)}`}
            >
              {!isSparkline && <path class="rules" d="M0 8H100M0 50H100M0 92H100" />}
              {last > first && <path class="area" d={`M0 100 ${line}V100`} />}
              <path class="line" d={`M${line}`} />
            </svg>
            <i style={{ left: `${x(marked[0])}%`, top: `${y(marked[1])}%` }} />
          </>
        )}
      </div>
      {!isSparkline && (
        <div class="axis soft">
          <span>{clock(first)}</span>
          <span>{`min ${format(low)} · max ${format(high)}`}</span>
          <span>{clock(last)}</span>
        </div>
      )}
    </Stat>
  );
}
