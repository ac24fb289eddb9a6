// The forms that create an alarm rule from a device's chart or a column of the fleet.
import { DEVICE_ID, splitName, withoutId } from "../../core/field-name";
import { api, quote } from "../../core/http";
import type { Fields } from "../../parts/controls";
import { type EditorProps, FieldError, type Inputs } from "../../parts/editor";
import type { AlarmRule, Event } from "../../schemas";
import type { Subject } from "../device/subject";
import { DEVICES, HOLD_FOR, NAME, PER, ruleActions, SEVERITY } from "./rule";

const LONGEST_NAME = 64;
/** What may follow `$body` in a condition. */
const PATH = /^(\.[\p{L}\d_-]+|\[\d+\])*$/u;

export interface ChartField {
  /** Its name in the device's history. */
  name: string;
  /** Recent messages, which tell whether the name begins with a topic or a component. */
  events: Event[];
  latest?: unknown;
}

const fieldCall = (name: string): string => `field(${quote(name)})`;

/** Returns an expression for a topic in which `{deviceId}` stands for the sender. */
const topicExpression = (topic: string): string =>
  topic
    .split(DEVICE_ID)
    .flatMap((text, index) => [index > 0 && "$connectionDeviceId", text && quote(text)])
    .filter(Boolean)
    .join(" || ");

/**
 * Returns the ways to write the left side of a comparison of the field, after any term that selects its messages.
 * The first does not contain the device's id, so it also works for other devices.
 */
export function operands({ name, events }: ChartField, id: string): string[] {
  for (const { properties, systemProperties } of events) {
    const prefixes = { "mqtt-topic": properties["mqtt-topic"], "$dt-subject": systemProperties["dt-subject"] };
    for (const [property, prefix] of Object.entries(prefixes)) {
      if (typeof prefix !== "string" || !prefix || !name.startsWith(prefix)) continue;
      const path = name.slice(prefix.length);
      if (/^[^.[]/.test(path)) continue;
      return [property === "mqtt-topic" ? withoutId(prefix, id) : prefix, prefix].flatMap((start) => [
        ...(PATH.test(path) ? [`${property} = ${topicExpression(start)} AND $body${path}`] : []),
        fieldCall(start + path),
      ]);
    }
  }
  const path = name.startsWith("[") ? name : `.${name}`;
  const [, topic = ""] = splitName(name);
  return [PATH.test(path) ? `$body${path}` : fieldCall(withoutId(topic, id) + name.slice(topic.length)), fieldCall(name)];
}

/** Returns the term that restricts a condition to a module, if there is one. */
export const moduleTerm = ({ module }: Subject): string =>
  module ? `$connectionModuleId = ${quote(module)} AND ` : "";

/** Creating a rule needs no right to read the others. */
const readRules = (): Promise<AlarmRule[]> => api<AlarmRule[]>("/alarms/rules").catch(() => []);

/** Returns a name of the field and `ending` that no rule has yet. */
function freeName(field: string, ending: string, rules: AlarmRule[]): string {
  const words = `${splitName(field)[0]}-${ending}`.toLowerCase().replace(/[^a-z\d]+/g, "-");
  for (let number = 1; ; number++) {
    const suffix = number > 1 ? `-${number}` : "";
    const name = words.slice(0, LONGEST_NAME - suffix.length).replace(/^-|-$/g, "") + suffix;
    if (!rules.some((rule) => rule.name === name)) return name;
  }
}

/** Returns the conditions that raise and clear the alarm. */
function conditions(left: string, { truth, side, threshold = "", reset = "" }: Fields): Fields {
  const comparison = (rest: string): string => `${left} ${rest.trim()}`;
  if (truth) return { raiseWhen: comparison(`= ${truth}`) };
  const isAbove = side === "above";
  const raiseWhen = comparison(`${isAbove ? ">" : "<"} ${threshold.trim()}`);
  if (!reset.trim()) return { raiseWhen };
  if (isAbove ? Number(reset) > Number(threshold) : Number(reset) < Number(threshold)) {
    throw new FieldError("reset", `This must not be ${side} the threshold`);
  }
  return { raiseWhen, clearWhen: comparison(`${isAbove ? "<" : ">"} ${reset.trim()}`) };
}

function limitInputs({ side = "above" }: Fields, latest?: unknown): Inputs {
  const isBoolean = typeof latest === "boolean";
  return [
    {
      name: isBoolean ? "truth" : "side",
      label: "Raise an alarm when it is",
      half: true,
      choices: isBoolean ? { true: "True", false: "False" } : { above: "Above", below: "Below" },
    },
    !isBoolean && {
      name: "threshold",
      label: "Threshold",
      type: "number",
      half: true,
      required: true,
      hint: latest !== undefined && `The latest value is ${latest}.`,
    },
    HOLD_FOR,
    !isBoolean && {
      name: "reset",
      label: `Clear it ${side === "above" ? "below" : "above"}`,
      type: "number",
      half: true,
      hint: "Leave it empty to clear it at the threshold.",
    },
  ];
}

export async function thresholdEditor(subject: Subject, field: ChartField): Promise<EditorProps> {
  const left = moduleTerm(subject) + operands(field, subject.id)[0];
  return {
    ...ruleActions((values) => ({ ...values, ...conditions(left, values) })),
    initial: {
      name: freeName(field.name, subject.id, await readRules()),
      targetCondition: `deviceId = ${quote(subject.id)}`,
    },
    inputs: (values) => [...limitInputs(values, field.latest), NAME, SEVERITY, DEVICES, PER],
  };
}

/** `choices` has the labels of fields, and `scopes` those of conditions on devices. */
export async function fleetThresholdEditor(
  column: string,
  choices: Fields,
  scopes: Fields,
  isBoolean: (field: string) => boolean,
): Promise<EditorProps> {
  const rules = await readRules();
  const suggested = (values: Fields): string => freeName(values.column ?? column, "threshold", rules);
  return {
    ...ruleActions((values) => ({
      ...values,
      ...conditions(fieldCall(values.column ?? column), values),
      name: values.name?.trim() || suggested(values),
    })),
    initial: { column },
    inputs: (values) => [
      { name: "column", label: "Value", choices, half: true },
      { name: "targetCondition", label: "Devices", choices: scopes, half: true },
      ...limitInputs(values, isBoolean(values.column ?? column) || undefined),
      { ...NAME, required: false, placeholder: suggested(values) },
      SEVERITY,
      PER,
    ],
  };
}
