// One field of several devices in one chart.
import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { DEVICE_ID, measurementIn, splitName } from "../../core/field-name";
import { plural } from "../../core/format";
import { useLoad } from "../../core/load";
import { encode, linkWith, place, setParams } from "../../core/location";
import { definitionOf, withUnit } from "../../core/measurements";
import { DAY, type Range } from "../../core/scale";
import { Chart, type Point } from "../../parts/chart";
import { Button, type Fields, Select } from "../../parts/controls";
import { ErrorNotice, Notice, Tabs } from "../../parts/layout";
import type { FleetDevice } from "../../schemas";
import { type Charted, exportButton } from "../device/export-readings";
import { periodIn, RangeSteps, SPAN_LABELS, showRange } from "../device/history";
import { latestPoints, loadReadings, withLatest } from "../device/measurements";
import { longestGap, rangeOf, seriesRefresh } from "../device/period";
import { loadSeries, pointsOf } from "../device/readings";
import { devicesOf, readFleet, rowKey } from "./query";

const MOST_LINES = 12;

interface Drawing {
  range: Range;
  /** The points of each line, by its name. */
  lines: Map<string, Point[]>;
  devices: Charted[];
  isShortened?: boolean;
}

const lineName = ({ deviceId, label, sensor }: FleetDevice): string =>
  [label ? `${label} (${deviceId})` : deviceId, sensor].filter(Boolean).join(" · ");

/** Returns a line for each selected row that exists. A row without a sensor stands for all of its device's. */
async function loadLines(keys: string[], field: string, range: Range, isWanted: () => boolean): Promise<Drawing> {
  const measurement = measurementIn(field);
  const load = async (id: string, rows: FleetDevice[]): Promise<Point[]> => {
    if (measurement) {
      return withLatest(await loadReadings(id, measurement, range, isWanted), latestPoints(rows, measurement), range);
    }
    const module = rows[0]?.values[field]?.moduleId;
    const path = encode(id) + (module ? `/modules/${encode(module)}` : "");
    const name = field.replaceAll(DEVICE_ID, () => id);
    return pointsOf(await loadSeries(path, range, [name], isWanted), name);
  };
  const { devices } = await readFleet({ field, device: devicesOf(keys), max: 1000 });
  const rows = devices.filter((row) => !row.sensor || keys.includes(rowKey(row)) || keys.includes(row.deviceId));
  const drawn = [...Map.groupBy(rows.slice(0, MOST_LINES), (row) => row.deviceId)];
  const lines = drawn.map(async ([id, sensors]) => {
    const points = await load(id, sensors);
    return sensors.map((row): [string, Point[]] => [
      lineName(row),
      points.filter(({ line = "" }) => line === (row.sensor ?? "")).map((point) => ({ ...point, line: lineName(row) })),
    ]);
  });
  const charted = drawn.map(([id, own]) => ({
    id,
    module: own[0]?.values[field]?.moduleId,
    sensors: own.map(({ sensor }) => sensor),
  }));
  return { range, lines: new Map((await Promise.all(lines)).flat()), devices: charted };
}

export function Comparison({ keys, field, choices }: { keys: string[]; field: string; choices: Fields }): VNode {
  const { params } = place.use();
  const period = periodIn(params) ?? DAY;
  const isFixed = typeof period === "object";
  const drawn = keys.slice(0, MOST_LINES);
  const { data, error } = useLoad<Drawing>(
    JSON.stringify([drawn, field, period]),
    async (preview) => {
      const range = rangeOf(period) as Range;
      const whole = await loadLines(drawn, field, range, () => preview());
      // A short history would be a sliver at the edge, so it is read again in finer steps.
      const first = Math.min(...[...whole.lines.values()].map((points) => points[0]?.time ?? Infinity));
      if (isFixed || first === Infinity || first < (range.from + range.to) / 2) return whole;
      const used = { ...range, from: Math.floor(first) };
      return { ...(await loadLines(drawn, field, used, () => preview())), isShortened: true };
    },
    seriesRefresh(period),
  );
  const element = useRef<HTMLElement>(null);
  useLayoutEffect(() => void element.current?.scrollIntoView({ block: "center" }), []);
  const [title, topic] = splitName(field);
  const definition = definitionOf(field);
  const lines = [...(data?.lines.values() ?? [])];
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
      {keys.length > MOST_LINES && <Notice tone="info" title={`The chart shows the first ${MOST_LINES} rows`} />}
      <ErrorNotice error={error} />
      {!data && !error && <div class="card empty soft loading grow">Loading…</div>}
      {data && (
        <Chart
          title={title}
          subtitle={topic}
          lines={[...data.lines.keys()]}
          points={lines.flat().sort((a, b) => a.time - b.time)}
          range={data.range}
          value={plural(lines.length, definition ? "sensor" : "device")}
          format={definition && ((value) => withUnit(value, definition))}
          note={data.isShortened ? "No earlier values in this period" : "Drag in the chart to zoom"}
          longestGap={Math.max(...lines.map((points) => longestGap(data.range, points)))}
          onZoom={showRange}
          actions={exportButton(field, data.devices, data.range)}
        />
      )}
    </section>
  );
}
