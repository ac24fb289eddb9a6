// The list of measurements, and the forms that define one.
import type { VNode } from "preact";
import { measurementIn, splitName } from "../../core/field-name";
import { toNumber } from "../../core/fields";
import { count, NONE, plural } from "../../core/format";
import { api, type Failure, ONLY_NEW, readForEdit } from "../../core/http";
import { encode, withParams } from "../../core/location";
import { type Measurement, sourceName, withUnit } from "../../core/measurements";
import { may } from "../../core/session";
import { roost, withInput } from "../../core/shell";
import type { Fields } from "../../parts/controls";
import { confirmButton, type EditorProps, editorButton, FieldError, type Inputs, openEditor } from "../../parts/editor";
import type { Input } from "../../parts/input";
import { Card, type Content, Notice } from "../../parts/layout";
import { remove } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { code } from "../../parts/values";
import type { Measurement as Definition, MeasurementPreview, MeasurementSource, SourcePreview } from "../../schemas";
import { lastKey } from "../device/fields";
import { addColumn } from "./columns";

/** A source with more sensors lists them only while it is edited. */
const MOST_LISTED_SENSORS = 6;
const MOST_DECIMALS = 12;
const YEARLY_SIZES: Record<string, string | undefined> = { "1m": "6.9 MB", "5m": "1.4 MB", "1h": "0.2 MB" };
const SOURCE_FIELDS: (Input & { name: keyof MeasurementSource })[] = [
  { name: "topic", label: "Topic" },
  { name: "path", label: "Path", hint: "In power[{sensor}], each position is a sensor." },
  { name: "sensor", label: "Path of the sensor's name" },
  { name: "name", label: "Fixed part of the sensor's name" },
  { name: "time", label: "Path of the time" },
  { name: "timeZone", label: "Zone of times without an offset", hint: "Such as Europe/Berlin." },
  { name: "when", label: "Only when", hint: "Such as $item.ok = true." },
  { name: "value", label: "Computed value", hint: "Such as $value * $item.amps." },
  { name: "scale", label: "Multiply by", type: "number" },
  { name: "offset", label: "Then add", type: "number" },
];
const CLOCKS: Record<string, string | undefined> = {
  own: "Own times",
  arrival: "Times of arrival",
  mixed: "Own times and times of arrival",
};

/** The parameters that allow a change of a measurement that is in use. */
const CONSENTS = {
  relabel: "Change the unit, although nothing is converted",
  force: "Change the readings, although they are in use",
};
type Consent = keyof typeof CONSENTS;

type Summary = Partial<SourcePreview>;

/** A source that the form offers: a stored one, a proposal, or an empty one. */
interface Candidate extends Summary {
  source: MeasurementSource;
  isTicked: boolean;
  isEmpty?: boolean;
}

const route = (name: string): string => `/measurements/${encode(name)}`;

const preview = (name: string, body: Definition, like?: string): Promise<MeasurementPreview> =>
  api(withParams(route(name), { dryRun: "true", like }), { method: "PUT", body });

function span({ min, max }: Summary, format: (value: number) => string = count): string {
  if (min == null || max == null) return NONE;
  return min === max ? format(min) : `${format(min)} to ${format(max)}`;
}

/** Tells apart the sources that read the same field. */
const sourceLabel = (source: MeasurementSource): string =>
  sourceName(source) + (source.name ? ` as ${source.name}` : "") + (source.when ? ` when ${source.when}` : "");

const clockOf = ({ clock = "" }: Summary): string | undefined => CLOCKS[clock];

const sensorsOf = ({ source, sensors = [] }: Candidate): string[] => [
  ...new Set([...sensors.filter(Boolean), ...(source.except ?? [])]),
];

/** The names of a candidate's inputs begin with its index. */
function candidateInputs(candidate: Candidate, index: number, values: Fields): Inputs {
  const { source, devices = 0, isTicked, isEmpty } = candidate;
  const checkbox = (name: string, label: string, isOn: boolean): Input => ({
    name: `${index}.${name}`,
    label,
    type: "checkbox",
    initial: isOn ? "on" : "",
  });
  const sensors = sensorsOf(candidate);
  const facts = [plural(devices, "device"), sensors.length > 1 && plural(sensors.length, "sensor"), span(candidate)];
  const use = checkbox("use", isEmpty ? "Another source" : sourceLabel(source), isTicked);
  const heading = { ...use, hint: !isEmpty && [...facts, clockOf(candidate)].filter(Boolean).join(" · ") };
  if (!(values[use.name] ?? use.initial)) return [heading];
  const isEdited = isEmpty || Boolean(values[`${index}.edit`]);
  const listed = isEdited || (sensors.length > 1 && sensors.length <= MOST_LISTED_SENSORS) ? sensors : [];
  const fields = SOURCE_FIELDS.map(
    ({ name, ...field }): Input => ({
      ...field,
      name: `${index}.${name}`,
      initial: `${source[name] ?? ""}`,
      refusal: new RegExp(`]: (invalid )?${name}\\b`),
    }),
  );
  const details = [
    ...listed.map((sensor) => checkbox(`sensors.${sensor}`, sensor, !source.except?.includes(sensor))),
    ...(isEmpty ? [] : [{ ...checkbox("edit", "Edit this source", false), half: false }]),
    ...(isEdited ? fields : []),
  ];
  return [heading, ...details.map((input) => ({ half: true, nested: true, ...input }))];
}

function toSource(candidate: Candidate, index: number, values: Fields): MeasurementSource {
  const { source } = candidate;
  const value = (name: string): string | undefined => values[`${index}.${name}`];
  const isSkipped = (sensor: string): boolean => !(value(`sensors.${sensor}`) ?? !source.except?.includes(sensor));
  const except = [...new Set([...(source.except ?? []), ...sensorsOf(candidate)])].filter(isSkipped);
  const edits = SOURCE_FIELDS.filter(({ name }) => value(name) !== undefined).map(({ name, type }) => [
    name,
    type === "number" ? toNumber(value(name)) : value(name)?.trim() || undefined,
  ]);
  return { ...source, ...Object.fromEntries(edits), except: except.length ? except : undefined };
}

/** Returns the ticked sources. The first that selects a value gets it, so new, narrower ones precede a general one. */
function tickedSources(candidates: Candidate[], storedCount: number, values: Fields): MeasurementSource[] {
  const all = candidates.map((one, index) => (values[`${index}.use`] ? [toSource(one, index, values)] : []));
  const [stored, added] = [all.slice(0, storedCount).flat(), all.slice(storedCount).flat()];
  const isGeneral = ({ topic, sensor, when }: MeasurementSource): boolean => !topic && !sensor && !when;
  const position = stored.some(isGeneral) ? stored.findIndex(isGeneral) : stored.length;
  const narrow = added.filter((source) => !isGeneral(source));
  return [...stored.toSpliced(position, 0, ...narrow), ...added.filter(isGeneral)];
}

function previewReport(definition: Definition, found: MeasurementPreview): VNode {
  const { devices, sampledDevices, sources, warnings } = found;
  const rows = definition.sources.map((source, index) => ({ source, ...sources[index] }));
  const title = `This reads ${count(devices)} of ${plural(sampledDevices, "sampled device")}. Nothing is saved yet.`;
  return (
    <>
      <Notice tone={devices ? "info" : "warn"} title={title} />
      {warnings?.map(({ text, options }, index) => (
        <Notice key={index} tone="warn" title={text}>
          {options && ["To settle it, edit the source as this option would: ", code(options)]}
        </Notice>
      ))}
      <div class="card">
        <Table
          label="Preview"
          stacked
          rows={{ data: rows }}
          columns={[
            ["Source", (row) => code(sourceLabel(row.source)), "wrap"],
            ["Clock", (row) => clockOf(row) ?? NONE, "wrap"],
            ["Devices", (row) => count(row.devices), "number"],
            ["Values", (row) => span(row, (value) => withUnit(value, definition)), "number"],
            ["Invalid", (row) => <span class={row.invalid ? "warn" : ""}>{count(row.invalid)}</span>, "number"],
          ]}
        />
      </div>
    </>
  );
}

function toDecimals(text?: string): number | undefined {
  const decimals = toNumber(text);
  if (decimals === undefined || (Number.isInteger(decimals) && decimals >= 0 && decimals <= MOST_DECIMALS)) {
    return decimals;
  }
  throw new FieldError("decimals", `Enter a whole number from 0 to ${MOST_DECIMALS}`);
}

const keepHint = (step = "5m"): string =>
  `Charts and reports then reach back beyond the stored messages, in steps of ${step}. ` +
  `Each sensor takes about ${YEARLY_SIZES[step]} a year. Leave it empty to keep nothing.`;

async function definitionEditor(name: string, like?: string): Promise<EditorProps> {
  const [{ name: _, ...stored }, headers] = await readForEdit<Definition>(route(name)).catch((error: Failure) =>
    error.status === 404 ? ([{ sources: [] } as Definition, ONLY_NEW] as const) : Promise.reject(error),
  );
  const isNew = headers === ONLY_NEW;
  const { sources, proposals } = await preview(name, stored, like);
  const candidates: Candidate[] = [
    ...stored.sources.map((source, index) => ({ ...sources[index], source, isTicked: true })),
    ...proposals.map((proposal) => ({ ...proposal, isTicked: proposal.exact && isNew })),
    { source: {}, isTicked: false, isEmpty: true },
  ];
  const toDefinition = (values: Fields): Definition => ({
    ...stored,
    unit: values.unit?.trim() || undefined,
    decimals: toDecimals(values.decimals),
    min: toNumber(values.min),
    max: toNumber(values.max),
    sources: tickedSources(candidates, stored.sources.length, values),
    keep: values.keep?.trim() ? { for: values.keep.trim() } : stored.keep && { for: "off" },
  });
  const number = (name: "decimals" | "min" | "max", label: string): Input => ({
    name,
    label,
    type: "number",
    half: true,
    initial: `${stored[name] ?? ""}`,
  });
  // A consent is offered only after the hub has said what the change would affect.
  const offered = new Set<Consent>();
  const consentLabel = (consent: Consent): string =>
    consent === "force" && stored.keep ? "Make this change, although the measurement is kept" : CONSENTS[consent];
  const askForConsent = (error: Failure, values: Fields): never => {
    if (error.status !== 409 || isNew) throw error;
    const isRelabelled = stored.unit && stored.unit !== toDefinition(values).unit;
    const consent = isRelabelled && !values.relabel ? "relabel" : "force";
    offered.add(consent);
    throw new FieldError(consent, error.message);
  };
  return {
    submit: "Save",
    done: "The measurement is saved",
    intro: candidates.length > 1 ? `Tick the fields that hold ${name}.` : "No recent message has a similar field.",
    inputs: (values) => [
      { name: "unit", label: "Unit", half: true, initial: stored.unit },
      number("decimals", "Decimals"),
      ...candidates.flatMap((candidate, index) => candidateInputs(candidate, index, values)),
      { ...number("min", "Lowest valid value"), hint: "Values outside this range are ignored." },
      number("max", "Highest valid value"),
      {
        name: "keep",
        label: "Keep for",
        initial: stored.keep?.for,
        suggestions: ["90days", "2years", "10years"],
        refusal: /^keep\./,
        hint: keepHint(stored.keep?.step),
      },
      ...[...offered].map((consent): Input => ({ name: consent, label: consentLabel(consent), type: "checkbox" })),
    ],
    command(values) {
      const flags = { file: "-", relabel: Boolean(values.relabel), force: Boolean(values.force) };
      return withInput(JSON.stringify(toDefinition(values)), roost("measurement set", [name], flags));
    },
    async dryRun(values) {
      const definition = toDefinition(values);
      if (!definition.sources.length) throw new Error("Tick at least one source");
      return previewReport(definition, await preview(name, definition, like));
    },
    async run(values) {
      const path = withParams(route(name), { relabel: values.relabel && "true", force: values.force && "true" });
      const saved = await api(path, { method: "PUT", body: toDefinition(values), headers }).catch((error: Failure) =>
        askForConsent(error, values),
      );
      if (isNew) addColumn(name);
      return saved;
    },
  };
}

const nameEditor = (name?: string): EditorProps => ({
  submit: "Find fields",
  intro: "A measurement gives one column, chart and threshold to a quantity that devices send under different names.",
  initial: { name },
  inputs: [
    { name: "name", label: "Name", required: true, half: true, placeholder: "temperature" },
    { name: "like", label: "Find fields that contain", half: true, hint: "By default, the name's first four letters." },
  ],
  command: ({ name, like }) => roost("measurement set", [name?.trim()], { like: like?.trim(), "dry-run": true }),
  async run({ name = "", like }) {
    const describe = (): Promise<EditorProps> => definitionEditor(name.trim(), like);
    openEditor(`Define ${name.trim()}`, await describe(), describe);
  },
});

export const defineButton = (name?: string): Content =>
  may("write-configurations") && editorButton("Define measurement", "Define a measurement", () => nameEditor(name));

/** Offers to define a measurement for a field. A measurement gets no offer. */
export function measurementOffer(field: string, id?: string): Content {
  const name = lastKey(splitName(field, id)[0]).replace(/[^a-z\d]+/g, "-").replace(/^-|-$/g, "");
  return (
    !measurementIn(field) && (
      <div class="row">
        <span class="soft">To watch this value under all its names, define a measurement first.</span>
        {defineButton(name)}
      </div>
    )
  );
}

const buttons = ({ name, keep }: Measurement): Content => [
  editorButton("Edit", `Edit ${name}`, () => definitionEditor(name)),
  confirmButton(
    "Delete",
    name,
    keep ? `Its summaries of up to ${keep.for} are deleted for good. Messages stay.` : "No message is deleted.",
    roost("measurement delete", [name], { force: Boolean(keep) }),
    () => remove(withParams(route(name), { force: keep && "true" })),
  ),
];

const sourceList = ({ sources }: Measurement): Content =>
  sources.map((source, index) => <div key={index}>{code(sourceLabel(source))}</div>);

export const Measurements = ({ definitions }: { definitions: Measurement[] }): Content =>
  definitions.length > 0 && (
    <Card title="Measurements">
      <Table
        label="Measurements"
        stacked
        rows={{ data: definitions }}
        rowKey={(row) => row.name}
        columns={[
          ["Name", (row) => <b>{row.name}</b>],
          ["Unit", (row) => row.unit],
          definitions.some((row) => row.keep) && ["Kept for", (row) => row.keep?.for ?? NONE],
          ["Sources", sourceList, "wide"],
          may("write-configurations") && ["Actions", buttons, "actions"],
        ]}
      />
    </Card>
  );
