// Keeps what was typed from the end of a session until the same user or policy signs in to that hub again.
//
// Single sign-on leaves the page, so the values are also written to the tab's session storage, without secrets.
import { useLayoutEffect, useRef, useState } from "preact/hooks";

/** What was typed into one form. */
export interface Typed {
  values: Record<string, string>;
  /** The names of the values that must stay in memory. */
  secrets?: string[];
  files?: Record<string, File | undefined>;
  /** The title of the form's dialog. */
  dialog?: string;
  /** Whether values were lost because they could not be stored. */
  isIncomplete?: boolean;
}

interface Kept {
  /** The `principal` of the session that has ended. */
  owner?: string;
  /** The address of the page, behind `#`. */
  page: string;
  forms: Record<string, Typed>;
}

const STORAGE_KEY = "drafts";
/** Credentials in a field that is not meant for them, such as a twin or a message. */
const CREDENTIAL =
  /(pass(word|wd|phrase)?|pwd|secret|token|key|sig|authorization)\\?"?\s*[:=]|PRIVATE KEY|:\/\/[^/\s]*@/i;

const mounted = new Map<string, () => Typed | undefined>();
let kept: Kept = { page: "", forms: {} };

try {
  kept = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "null") ?? kept;
} catch {
  // Storage is turned off.
}

/** A form belongs to its page, and on a device's page to its module. */
const keyOf = (form: string): string =>
  JSON.stringify([location.hash.split("?")[0], location.hash.match(/[?&]module=([^&]*)/)?.[1], form]);

function withoutSecrets({ values, secrets = [], dialog, isIncomplete }: Typed): Typed {
  const all = Object.entries(values);
  const harmless = all.filter(([name, text]) => !secrets.includes(name) && !CREDENTIAL.test(text));
  return { values: Object.fromEntries(harmless), dialog, isIncomplete: isIncomplete || harmless.length < all.length };
}

/** Collects the input of all forms. Call it before they are unmounted. */
export function keepForms(owner: string): void {
  kept = { owner, page: location.hash, forms: {} };
  for (const [key, read] of mounted) {
    const typed = read();
    if (typed) kept.forms[key] = typed;
  }
  const forms = Object.fromEntries(Object.entries(kept.forms).map(([key, typed]) => [key, withoutSecrets(typed)]));
  try {
    if (keptForms().length) sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ ...kept, forms }));
  } catch {
    // Storage is turned off or full. The input is still in memory.
  }
}

/** Empties the storage after a sign-in, and drops the input unless `principal` typed it. The cluster key has none. */
export function releaseForms(principal: string | undefined): void {
  if (!principal || kept.owner !== principal) kept = { page: "", forms: {} };
  kept.page = "";
  try {
    sessionStorage.removeItem(STORAGE_KEY);
  } catch {
    // Storage is turned off.
  }
}

/** Forgets all forms, so that nothing is kept after a sign-out. */
export const forgetForms = (): void => mounted.clear();

/** Returns the input that no form has taken back yet. */
export const keptForms = (): Typed[] => Object.values(kept.forms);

/** Returns the page on which the session ended, or the empty string. */
export const keptPage = (): string => kept.page;

export const isKept = (form: string): boolean => keyOf(form) in kept.forms;

/**
 * Registers a form. `read` returns its input, or `undefined` if it has none.
 * Returns the input that the form had when the last session ended.
 */
export function useRecovery(form: string, read: () => Typed | undefined): Typed | undefined {
  const [[key, recovered]] = useState(() => [keyOf(form), kept.forms[keyOf(form)]] as const);
  const latest = useRef(read);
  latest.current = read;
  useLayoutEffect(() => {
    const reader = (): Typed | undefined => latest.current();
    delete kept.forms[key];
    mounted.set(key, reader);
    return () => void (mounted.get(key) === reader && mounted.delete(key));
  }, []);
  return recovered;
}
