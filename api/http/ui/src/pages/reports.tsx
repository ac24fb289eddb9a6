// A measurement's readings from many devices, by step and group. The page's address holds all choices.
import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { saveCsvText } from "../core/download";
import { choicesOf } from "../core/fields";
import { local } from "../core/format";
import { send } from "../core/http";
import { changes, useApi } from "../core/load";
import { type Place, setParams, withParams } from "../core/location";
import { useMeasurements } from "../core/measurements";
import { may, now } from "../core/session";
import { roost } from "../core/shell";
import { Button, type Fields } from "../parts/controls";
import { type Input, InputField } from "../parts/input";
import { Empty, ErrorNotice, Heading } from "../parts/layout";
import { copyButton, notifyFailure } from "../parts/overlay";
import type { Report } from "../schemas";
import { defineButton } from "./fleet/measurements";
import { AGGREGATES, Result, STEPS } from "./reports/result";

const inputs = (measurements: string[]): Input[] => [
  { name: "measurement", label: "Measurement", choices: choicesOf(measurements) },
  { name: "aggregate", label: "Aggregate", choices: AGGREGATES },
  { name: "step", label: "Step", choices: Object.fromEntries([...STEPS].map(([step, { label }]) => [step, label])) },
  { name: "by", label: "Group by", suggestions: ["device", "sensor"], hint: "device, sensor or a tag's name." },
  { name: "from", label: "From", type: "date" },
  { name: "to", label: "Before", type: "date", hint: "By default, the present time." },
  { name: "timeZone", label: "Time zone", suggestions: Intl.supportedValuesOf("timeZone") },
  { name: "where", label: "Devices", placeholder: "tags.site = 'north'", hint: "Leave it empty for all devices." },
];

/** Returns the parameters of `/readings`. By default, a report has the days since the start of the last month. */
function queryIn(params: Place["params"], firstMeasurement = ""): Fields {
  const today = new Date(now());
  const defaults = {
    measurement: firstMeasurement,
    aggregate: "avg",
    step: "1d",
    by: "",
    from: local(new Date(today.getFullYear(), today.getMonth() - 1))[0],
    to: "",
    timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone,
    where: "",
  };
  return Object.fromEntries(Object.entries(defaults).map(([name, value]) => [name, params[name] || value]));
}

const command = ({ measurement, timeZone, ...options }: Fields): string =>
  roost("report", [measurement], { ...options, "time-zone": timeZone });

async function download(query: Fields): Promise<void> {
  const { measurement, aggregate, from, to } = query;
  const response = await send(withParams("/api/readings", query), { headers: { accept: "text/csv" } });
  saveCsvText(`${measurement}-${aggregate}-${from}${to ? `-to-${to}` : ""}.csv`, [await response.text()]);
}

/** A report can read many messages, so the choices apply only when the form is submitted. */
function Choices({ query, measurements }: { query: Fields; measurements: string[] }): VNode {
  const [values, setValues] = useState(query);
  useLayoutEffect(() => setValues(query), [JSON.stringify(query)]);
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    setParams(Object.fromEntries(Object.entries(queryIn(values)).map(([name, text]) => [name, text.trim()])));
    changes.set(changes.value + 1);
  };
  return (
    <form class="card stack report-form" onSubmit={submit} spellcheck={false} autocapitalize="off">
      <div class="fields">
        {inputs(measurements).map((input) => (
          <InputField
            key={input.name}
            input={{ ...input, half: true }}
            value={values[input.name] ?? ""}
            onChange={(value) => setValues((last) => ({ ...last, [input.name]: value }))}
          />
        ))}
      </div>
      <div class="row end">
        {copyButton("Copy command", () => command(values))}
        <button type="submit" class="button primary">
          Show
        </button>
      </div>
    </form>
  );
}

export function Reports({ params }: Place): VNode {
  const definitions = useMeasurements();
  const measurements = definitions.data?.map(({ name }) => name) ?? [];
  const query = queryIn(params, measurements[0]);
  const path = Boolean(params.measurement) && withParams("/readings", query);
  const { data, error } = useApi<Report>(path, 0);
  const save = (): Promise<void> => download(query).catch(notifyFailure);
  return (
    <>
      <Heading
        title="Reports"
        note="A measurement by time, and by device, sensor or tag."
        actions={[defineButton(), <Button key="export" onClick={data && save}>Export CSV</Button>]}
      />
      {query.measurement && <Choices query={query} measurements={measurements} />}
      {definitions.data && !query.measurement && (
        <div class="card">
          <Empty title="No measurements yet">
            {may("write-configurations") && "Define one, to say where messages have the value."}
          </Empty>
        </div>
      )}
      <ErrorNotice error={error ?? definitions.error} />
      {path && !data && !error && <div class="card empty soft loading">Loading…</div>}
      {data && <Result report={data} step={query.step ?? ""} />}
    </>
  );
}
