import type { VNode } from "preact";
import { api } from "../core/http";
import { may, session } from "../core/session";
import type { SymmetricKey } from "../schemas";
import { Button } from "./controls";
import type { Content } from "./layout";
import { ask, closeDialog, copyButton, dialog, show } from "./overlay";

export const SHOWN_SECONDS = 30;
export const SHOWN_WARNING = `They stay on the screen for ${SHOWN_SECONDS} seconds, and the hub records that they were shown.`;

/** The headers that ask for the keys in a response. The node records that it gave them. */
export const SHOW_KEYS = { "roost-show-keys": "true" };

interface Props<T> {
  owner: string;
  path: string;
  method?: string;
  keys: (document: T) => SymmetricKey | null | undefined;
  /** The fields of a connection string between its host and its key. Without them only the keys are shown. */
  subject?: string;
}

/** Shows a pair of keys for a short time. */
export function showKeys(owner: string, pair?: SymmetricKey | null, subject?: string): void {
  const line = (name: string, key?: string | null): VNode => {
    const text = subject ? `HostName=${session.value?.hub?.host};${subject};SharedAccessKey=${key}` : `${key}`;
    return (
      <div class="secret">
        <strong class="grow">{`${name} ${subject ? "connection string" : "key"}`}</strong>
        {copyButton("Copy", () => text)}
        <pre>{text}</pre>
      </div>
    );
  };
  show(`Keys of ${owner}`, [line("Primary", pair?.primaryKey), line("Secondary", pair?.secondaryKey)]);
  const shown = dialog.value;
  setTimeout(() => dialog.value === shown && closeDialog(), SHOWN_SECONDS * 1000);
}

/** A button that shows keys after a confirmation. */
export function ShowKeys<T>({ owner, path, method, keys, subject }: Props<T>): Content {
  const reveal = async (): Promise<void> =>
    showKeys(owner, keys(await api<T>(path, { method, headers: SHOW_KEYS })), subject);
  return (
    may("write-devices") && (
      <Button onClick={() => ask(`Show the keys of ${owner}?`, <p>{SHOWN_WARNING}</p>, "Show", reveal)}>Show keys</Button>
    )
  );
}
