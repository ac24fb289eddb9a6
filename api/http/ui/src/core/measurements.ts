// The hub's named measurements, and values as they are displayed.
import { mayOwn } from "./customers";
import type { Measurement as Definition, MeasurementSource } from "../schemas";
import { DEVICE_ID, measurementIn, measurementOperand, windowIn } from "./field-name";
import { cell, count } from "./format";
import { api } from "./http";
import { ExactNumber } from "./json";
import { type Loaded, useLoad } from "./load";

const REFRESH_MS = 15_000;

/** A stored definition, which has a name. */
export type Measurement = Definition & { name: string };

/** The definitions that were last read. */
let definitions: Measurement[] = [];

async function readDefinitions(): Promise<Measurement[]> {
  definitions = mayOwn("read-twins") ? await api<Measurement[]>("/measurements") : [];
  return definitions;
}

/** Reads the definitions. A component that calls `displayValue` needs this, or a parent that uses it. */
export const useMeasurements = (): Loaded<Measurement[]> => useLoad("measurements", readDefinitions, REFRESH_MS);

export const definitionOf = (operand: string): Measurement | undefined =>
  definitions.find(({ name }) => name === measurementIn(operand));

/** Formats a number with a measurement's decimals and unit. */
export function withUnit(value: number, { decimals, unit }: Partial<Definition>): string {
  const number = decimals == null ? count(value) : Number(value.toFixed(decimals)).toFixed(decimals);
  return unit ? `${number}\u00a0${unit}` : number;
}

/**
 * Formats the value of a field or a measurement. A field's fraction is rounded; its integers, often ids, are not.
 * `unit` is the one that was stored with a measurement's value, and replaces the present one.
 */
export function displayValue(operand: string, value: unknown, unit?: string): string {
  if (typeof value !== "number" && !(value instanceof ExactNumber)) return cell(value);
  const window = windowIn(operand);
  if (window && window.aggregate !== "count") return displayValue(measurementOperand(window.name), value);
  const definition = definitionOf(operand);
  if (unit && measurementIn(operand)) return withUnit(Number(value), { ...definition, unit });
  if (definition) return withUnit(Number(value), definition);
  return Number.isInteger(Number(value)) ? cell(value) : count(Number(value));
}

/** Returns the name of a source's field, with its wildcards. */
export const sourceName = ({ topic, path }: MeasurementSource): string =>
  [topic, path].filter(Boolean).join(path?.startsWith("[") ? "" : ".") || "The whole body";

/** Returns the name of a measurement or a field, with a measurement's unit, as the title of a column. */
export function columnTitle(operand: string): string {
  const { name = operand, unit } = definitionOf(operand) ?? {};
  return unit ? `${name} (${unit})` : name;
}

/** Returns whether a source selects a device's field. It ignores `except` and `when`. */
export function selects({ topic, path = "" }: MeasurementSource, field: string, id: string): boolean {
  const pattern = (text: string, wildcards: Record<string, string>): string =>
    text.replaceAll("[{sensor}]", "[*]").replace(/\{\w+}|\[\*]|\/#$|\W/g, (part) => {
      const literal = part === DEVICE_ID ? id : part;
      return wildcards[part] ?? literal.replace(/\W/g, "\\$&");
    });
  const start = topic ? pattern(topic, { "{sensor}": ".+", "+": "[^/]*", "/#": "(/.*)?", "#": ".*" }) : "(.*/[^.]*)?";
  return new RegExp(`^${start}\\.?${pattern(path, { "{sensor}": "[^.]+", "[*]": "\\[.*]" })}$`, "s").test(field);
}
