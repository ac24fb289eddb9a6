// JSON merge patches (RFC 7396).
import { isObject, pretty } from "./format";

export type Section = Record<string, unknown>;

const isSame = (a: unknown, b: unknown): boolean => pretty(a ?? null) === pretty(b ?? null);
const member = (section: Section, name: string): unknown => (Object.hasOwn(section, name) ? section[name] : undefined);

/** Returns the patch that turns `before` into `after`. */
export function patchBetween(before: Section, after: Section): Section {
  const entries = Object.keys({ ...before, ...after }).flatMap((name): [string, unknown][] => {
    const [from, to] = [member(before, name), member(after, name) ?? null];
    if (!isObject(from) || !isObject(to)) return isSame(from, to) ? [] : [[name, to]];
    const inner = patchBetween(from, to);
    return Object.keys(inner).length ? [[name, inner]] : [];
  });
  return Object.fromEntries(entries);
}

export function applyPatch(target: Section, patch: Section): Section {
  const result = new Map(Object.entries(target));
  for (const [name, value] of Object.entries(patch)) {
    const old = result.get(name);
    if (value === null) result.delete(name);
    else result.set(name, isObject(value) ? applyPatch(isObject(old) ? old : {}, value) : value);
  }
  return Object.fromEntries(result);
}

/** Returns the paths that both patches change, but differently. */
export const conflicts = (ours: Section, theirs: Section): string[] =>
  Object.entries(ours).flatMap(([name, value]) => {
    const other = member(theirs, name);
    if (isObject(value) && isObject(other)) return conflicts(value, other).map((path) => `${name}.${path}`);
    return other === undefined || isSame(value, other) ? [] : [name];
  });
