// The forms that start a job or a firmware rollout.
import { compact, toJson, toList, toNumber, toTime } from "../../core/fields";
import { api, quote } from "../../core/http";
import { encode } from "../../core/location";
import { roost } from "../../core/shell";
import type { Fields } from "../../parts/controls";
import { type EditorProps, type Inputs, openEditor } from "../../parts/editor";
import { preview } from "../../parts/preview";

const route = ({ jobId = "" }: Fields): string => `/jobs/v2/${encode(jobId)}`;
const seconds = (text?: string): string | undefined => text?.trim() && `${text.trim()}s`;

function inputs({ task }: Fields, isRollout: boolean): Inputs {
  const advanced = !isRollout;
  const isMethod = task === "method";
  return [
    { name: "jobId", label: "Job id", required: true, half: true, refusal: /exists/ },
    { name: "task", label: "Task", half: true, choices: { twin: "Update twins", method: "Call a method" } },
    {
      name: "queryCondition",
      label: "Devices",
      required: true,
      placeholder: "tags.site = 'north'",
      hint: "A query condition, or * for all.",
    },
    !isMethod && {
      name: "desired",
      label: "Desired properties",
      type: "json",
      placeholder: '{"interval": 60}',
      refusal: /\bfile\b/,
    },
    !isMethod && { name: "tags", label: "Tags", type: "json", advanced: isRollout },
    isMethod && { name: "methodName", label: "Method", required: true },
    isMethod && { name: "payload", label: "Payload", type: "json" },
    {
      name: "waves",
      label: "Waves",
      half: true,
      advanced,
      hint: "Running totals, such as 10, 10%, 100%.",
      refusal: /\bwaves?\b/,
    },
    { name: "failedPercent", label: "Halt above (% failed)", type: "number", half: true, advanced },
    { name: "succeedWhen", label: "A device succeeds when", advanced },
    {
      name: "failWhen",
      label: "A device fails when",
      advanced,
      hint: "Its connection is checked only at the end of the time between waves.",
    },
    { name: "soakSeconds", label: "Seconds between waves", type: "number", half: true, advanced },
    { name: "ratePerMinute", label: "Devices per minute", type: "number", half: true, advanced: true },
    { name: "startTime", label: "Start (local time)", type: "datetime-local", half: true, advanced: true },
    { name: "maxExecutionTimeInSeconds", label: "Time limit in seconds", type: "number", half: true, advanced: true },
    {
      name: "otherFields",
      label: "Other rollout fields",
      type: "json",
      advanced: true,
      placeholder: '{"retries": 2, "window": {"from": "22:00", "to": "04:00"}}',
      refusal: /unknown field|window|retries/,
    },
  ];
}

function rollout(values: Fields): object | undefined {
  const other = toJson<{ abort?: object }>(values.otherFields);
  const failedPercent = toNumber(values.failedPercent);
  const given = Object.entries({
    waves: values.waves && toList(values.waves),
    abort: failedPercent === undefined ? undefined : { ...other?.abort, failedPercent },
    succeedWhen: values.succeedWhen,
    failWhen: values.failWhen,
    soakSeconds: toNumber(values.soakSeconds),
    ratePerMinute: toNumber(values.ratePerMinute),
  }).filter(([, value]) => value !== undefined && value !== "");
  return given.length ? { ...other, ...Object.fromEntries(given) } : other;
}

const request = (values: Fields): object => ({
  ...(values.methodName
    ? {
        type: "scheduleDeviceMethod",
        cloudToDeviceMethod: { methodName: values.methodName, payload: toJson(values.payload) },
      }
    : {
        type: "scheduleUpdateTwin",
        updateTwin: { tags: toJson(values.tags), properties: { desired: toJson(values.desired) } },
      }),
  queryCondition: values.queryCondition,
  startTime: toTime(values.startTime),
  maxExecutionTimeInSeconds: toNumber(values.maxExecutionTimeInSeconds),
  rollout: rollout(values),
});

const command = (values: Fields): string =>
  roost("job create", [values.jobId], {
    where: values.queryCondition,
    desired: compact(values.desired) ?? (values.methodName || values.tags ? undefined : "{}"),
    tags: compact(values.tags),
    method: values.methodName,
    payload: compact(values.payload),
    waves: toList(values.waves).join(),
    "abort-at": values.failedPercent,
    "succeed-when": values.succeedWhen,
    "fail-when": values.failWhen,
    soak: seconds(values.soakSeconds),
    rate: values.ratePerMinute,
    start: toTime(values.startTime),
    for: seconds(values.maxExecutionTimeInSeconds),
    rollout: compact(values.otherFields),
  });

export const newJob = (initial?: Fields): EditorProps => ({
  submit: "Start",
  initial,
  inputs: (values) => inputs(values, Boolean(initial?.waves)),
  command,
  dryRun: (values) => preview(route(values), request(values)),
  async run(values) {
    await api(route(values), { method: "PUT", body: request(values) });
    location.hash = `#/jobs/${encode(values.jobId ?? "")}`;
  },
});

/** Opens the form for a rollout of a stored file, filled in with the properties of the firmware guide. */
export function openRollout(file: string, version = file.replace(/.*\//, "")): void {
  const form = newJob({
    jobId: `fw-${version.replace(/[^\w.-]/g, "-")}`,
    desired: JSON.stringify({ fw: { version, image: `\${file:${file}}` } }),
    waves: "1, 10%, 100%",
    failedPercent: "5",
    succeedWhen: `properties.reported.fw.version = ${quote(version)}`,
    failWhen: "properties.reported.fw.state = 'failed' OR connectionState = 'Disconnected'",
    soakSeconds: "600",
  });
  openEditor(`Roll out ${file}`, form);
}
