// The alarm rules that a device's chart shows.
import type { VNode } from "preact";
import { mayOwn } from "../../core/customers";
import { measurementIn, windowIn } from "../../core/field-name";
import { api, queryPage, quote } from "../../core/http";
import { useLoad } from "../../core/load";
import { withParams } from "../../core/location";
import { definitionOf } from "../../core/measurements";
import { may } from "../../core/session";
import { editorButton } from "../../parts/editor";
import type { Content } from "../../parts/layout";
import { badge, soft } from "../../parts/values";
import type { Alarm, AlarmRule } from "../../schemas";
import type { Subject } from "../device/subject";
import { severityTone, useAlarms } from "./list";
import { type ChartField, moduleTerm, operands, thresholdEditor } from "./threshold";

const RULES_REFRESH_MS = 60_000;
/** A condition that ends in a comparison with a number or a boolean. */
const COMPARISON = /^(.*?)\s*(?:([<>]=?)\s*(-?\d+(?:\.\d+)?)|=\s*(true|false))$/s;
/** An operand, after the term that selects its sensors if there is one. */
const SENSOR_TERM = /^(?:\((.*\$sensor.*)\) AND )?(.*)$/s;
const SIDES: Record<string, string> = { ">": "above", ">=": "at least", "<": "below", "<=": "at most" };
/** The functions of a window whose limit can be drawn among the readings. */
const LEVELS = ["avg", "min", "max"];

/** A rule on a chart's field. */
export interface ChartRule {
  name: string;
  /** Such as `above 8`. Only a rule that compares the field with a constant has it. */
  limit?: string;
  threshold?: number;
  /** The rule's open alarms, one for each sensor. */
  alarms: Alarm[];
}

async function watches({ targetCondition }: AlarmRule, id: string): Promise<boolean> {
  const [condition, own] = [targetCondition.trim(), `deviceId = ${quote(id)}`];
  if (["", "*", own].includes(condition)) return true;
  if (/^deviceId = '[^'\\]*'$/.test(condition)) return false;
  const { rows } = await queryPage(`SELECT deviceId FROM devices WHERE ${own} AND (\n${condition}\n)`, "");
  return rows.length > 0;
}

/** Returns the device's rules that may be thresholds. One whose devices cannot be queried is left out. */
async function loadRules(id: string): Promise<AlarmRule[]> {
  const rules = (await api<AlarmRule[]>("/alarms/rules")).filter((rule) => COMPARISON.test(rule.raiseWhen ?? ""));
  const isWatching = await Promise.all(rules.map((rule) => watches(rule, id).catch(() => false)));
  return rules.filter((_, index) => isWatching[index]);
}

export const useDeviceRules = (id: string): AlarmRule[] =>
  useLoad(may("read-twins") && id, () => loadRules(id), RULES_REFRESH_MS).data ?? [];

/** Returns a function that lists a field's thresholds, and the other rules on it whose alarms are open. */
export function useChartRules(subject: Subject, rules: AlarmRule[]): (field: ChartField) => ChartRule[] {
  const alarms = useAlarms(mayOwn("read-twins") && "/alarms", { device: subject.id }).data ?? [];
  return (field) => {
    const spellings = operands(field, subject.id);
    const thresholds = rules.flatMap(({ name, raiseWhen }): ChartRule[] => {
      const [, left = "", operator = "", number, truth] = COMPARISON.exec(raiseWhen ?? "") ?? [];
      const [, sensors = "", operand = ""] = SENSOR_TERM.exec(left.replace(moduleTerm(subject), "")) ?? [];
      const window = windowIn(operand);
      const isLevel = window && window.name === measurementIn(field.name) && LEVELS.includes(window.aggregate);
      if (!spellings.includes(operand) && !isLevel) return [];
      const over = window ? `${window.aggregate} over ${window.length} ` : "";
      const own = alarms.filter(({ rule }) => rule === name);
      if (truth) return [{ name, alarms: own, limit: `is ${truth}` }];
      const unit = field.isConverted ? "before conversion" : definitionOf(field.name)?.unit;
      const limit = [over + SIDES[operator], number, unit, sensors && `if ${sensors}`].filter(Boolean).join(" ");
      return [{ name, alarms: own, limit, threshold: field.isConverted ? undefined : Number(number) }];
    });
    const others = alarms
      .filter(({ rule }) => !thresholds.some(({ name }) => name === rule))
      .filter(({ values }) => spellings.some((spelling) => spelling in (values ?? {})));
    return [...thresholds, ...[...Map.groupBy(others, ({ rule }) => rule)].map(([name, alarms]) => ({ name, alarms }))];
  };
}

export const thresholdButton = (subject: Subject, field: ChartField, rules: ChartRule[]): Content =>
  may("write-configurations") &&
  editorButton(
    rules.some((rule) => rule.limit) ? "Add threshold" : "Set threshold",
    `Set a threshold for ${measurementIn(field.name) ?? field.name}`,
    () => thresholdEditor(subject, field),
  );

export const ruleLegend = ({ name, limit, alarms }: ChartRule): VNode => (
  <div key={name} class="row">
    <a href={withParams("#/alarms", { rule: name })}>{name}</a>
    {limit && soft(limit)}
    {alarms[0] && badge("alarm open", severityTone(alarms[0].severity))}
    {alarms.flatMap(({ sensor }) => sensor ?? []).join(", ")}
  </div>
);
