// The form that creates an alarm rule from a device's chart.
import { api, quote } from "../../core/http";
import type { Fields } from "../../parts/controls";
import { type EditorProps, FieldError } from "../../parts/editor";
import type { AlarmRule, Event } from "../../schemas";
import type { Subject } from "../device/subject";
import { DEVICES, HOLD_FOR, NAME, ruleActions, SEVERITY } from "./rule";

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

/** Returns the left side of a comparison of the field, after any term that selects its messages. */
export function operand({ name, events }: ChartField): string {
  for (const { properties, systemProperties } of events) {
    const prefixes = { "mqtt-topic": properties["mqtt-topic"], "$dt-subject": systemProperties["dt-subject"] };
    for (const [property, prefix] of Object.entries(prefixes)) {
      if (typeof prefix !== "string" || !name.startsWith(prefix)) continue;
      const path = name.slice(prefix.length);
      if (PATH.test(path)) return `${property} = ${quote(prefix)} AND $body${path}`;
    }
  }
  const path = name.startsWith("[") ? name : `.${name}`;
  return PATH.test(path) ? `$body${path}` : `field(${quote(name)})`;
}

/** Returns the term that restricts a condition to a module, if there is one. */
export const moduleTerm = ({ module }: Subject): string =>
  module ? `$connectionModuleId = ${quote(module)} AND ` : "";

/** Returns a name of the field and the device that no rule has yet. */
function freeName({ id }: Subject, field: ChartField, rules: AlarmRule[]): string {
  const words = `${field.name}-${id}`.toLowerCase().replace(/[^a-z\d]+/g, "-");
  for (let number = 1; ; number++) {
    const suffix = number > 1 ? `-${number}` : "";
    const name = words.slice(0, LONGEST_NAME - suffix.length).replace(/^-|-$/g, "") + suffix;
    if (!rules.some((rule) => rule.name === name)) return name;
  }
}

/** Returns the conditions that raise and clear the alarm. */
function conditions(subject: Subject, field: ChartField, { side, threshold = "", reset = "" }: Fields): Fields {
  const comparison = (rest: string): string => `${moduleTerm(subject)}${operand(field)} ${rest.trim()}`;
  if (side === "true" || side === "false") return { raiseWhen: comparison(`= ${side}`) };
  const isAbove = side === "above";
  const raiseWhen = comparison(`${isAbove ? ">" : "<"} ${threshold.trim()}`);
  if (!reset.trim()) return { raiseWhen };
  if (isAbove ? Number(reset) > Number(threshold) : Number(reset) < Number(threshold)) {
    throw new FieldError("reset", `This must not be ${side} the threshold`);
  }
  return { raiseWhen, clearWhen: comparison(`${isAbove ? "<" : ">"} ${reset.trim()}`) };
}

export async function thresholdEditor(subject: Subject, field: ChartField): Promise<EditorProps> {
  // Creating a rule needs no right to read the others.
  const rules = await api<AlarmRule[]>("/alarms/rules").catch(() => []);
  const isBoolean = typeof field.latest === "boolean";
  return {
    ...ruleActions((values) => ({ ...values, ...conditions(subject, field, values) })),
    initial: {
      name: freeName(subject, field, rules),
      targetCondition: `deviceId = ${quote(subject.id)}`,
    },
    inputs: ({ side = "above" }) => [
      {
        name: "side",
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
        hint: field.latest !== undefined && `The latest value is ${field.latest}.`,
      },
      HOLD_FOR,
      !isBoolean && {
        name: "reset",
        label: `Clear it ${side === "above" ? "below" : "above"}`,
        type: "number",
        half: true,
        hint: "Leave it empty to clear it at the threshold.",
      },
      NAME,
      SEVERITY,
      DEVICES,
    ],
  };
}
