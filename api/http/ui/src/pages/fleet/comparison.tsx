// One field of several devices in one chart.
import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { DEVICE_ID, splitName } from "../../core/field-name";
import { plural } from "../../core/format";
import { useLoad } from "../../core/load";
import { encode, linkWith, place, setParams } from "../../core/location";
import { DAY, type Range } from "../../core/scale";
import { Chart, type Point } from "../../parts/chart";
import { Button, type Fields, Select } from "../../parts/controls";
import { ErrorNotice, Notice, Tabs } from "../../parts/layout";
import type { FleetDevice } from "../../schemas";
import { periodIn, RangeSteps, SPAN_LABELS, showRange } from "../device/history";
import { loadSeries, longestGap, pointsOf, rangeOf, seriesRefresh } from "../device/readings";
import { readFleet } from "./query";

const MOST_DEVICES = 12;

/** Returns the points of each device that exists. */
async function loadLines(ids: string[], field: string, range: Range, isWanted: () => boolean): Promise<Point[][]> {
  const line = async ({ deviceId, values }: FleetDevice): Promise<Point[]> => {
    const module = values[field]?.moduleId;
    const path = encode(deviceId) + (module ? `/modules/${encode(module)}` : "");
    const name = field.replaceAll(DEVICE_ID, () => deviceId);
    const series = await loadSeries(path, range, [name], isWanted);
    return pointsOf(series, name).map((point) => ({ ...point, line: deviceId }));
  };
  return Promise.all((await readFleet({ field, device: ids })).devices.map(line));
}

export function Comparison({ ids, field, choices }: { ids: string[]; field: string; choices: Fields }): VNode {
  const { params } = place.use();
  const period = periodIn(params) ?? DAY;
  const isFixed = typeof period === "object";
  const drawn = ids.slice(0, MOST_DEVICES);
  const { data, error } = useLoad<{ range: Range; lines: Point[][]; isShortened?: boolean }>(
    JSON.stringify([drawn, field, period]),
    async (preview) => {
      const range = rangeOf(period) as Range;
      const lines = await loadLines(drawn, field, range, () => preview());
      // A short history would be a sliver at the edge, so it is read again in finer steps.
      const first = Math.min(...lines.map((points) => points[0]?.time ?? Infinity));
      if (isFixed || first === Infinity || first < (range.from + range.to) / 2) return { range, lines };
      const used = { ...range, from: Math.floor(first) };
      return { range: used, lines: await loadLines(drawn, field, used, () => preview()), isShortened: true };
    },
    seriesRefresh(period),
  );
  const element = useRef<HTMLElement>(null);
  useLayoutEffect(() => void element.current?.scrollIntoView({ block: "center" }), []);
  const [title, topic] = splitName(field);
  return (
    <section ref={element} class="stack comparison" aria-label="Comparison">
      <div class="row">
        <Select name="compare" label="Compared field" choices={{ [field]: title, ...choices }} />
        <Tabs
          look="chips"
          name="Period"
          choices={SPAN_LABELS}
          current={isFixed ? "fixed" : (params.since ?? "24h")}
          link={(since) => linkWith({ since, from: "", to: "" })}
        />
        <Button onClick={() => setParams({ compare: "", since: "", from: "", to: "" })}>Close chart</Button>
      </div>
      {isFixed && <RangeSteps {...period} />}
      {ids.length > MOST_DEVICES && <Notice tone="info" title={`The chart shows the first ${MOST_DEVICES} devices`} />}
      <ErrorNotice error={error} />
      {!data && !error && <div class="card empty soft loading grow">Loading…</div>}
      {data && (
        <Chart
          title={title}
          subtitle={topic}
          lines={drawn}
          points={data.lines.flat().sort((a, b) => a.time - b.time)}
          range={data.range}
          value={plural(drawn.length, "device")}
          note={data.isShortened ? "No earlier values in this period" : "Drag in the chart to zoom"}
          longestGap={Math.max(...data.lines.map((points) => longestGap(data.range, points)))}
          onZoom={showRange}
        />
      )}
    </section>
  );
}
