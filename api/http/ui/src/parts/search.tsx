// The search field in the header.
import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { isCustomer } from "../core/customers";
import { api, page, quote } from "../core/http";
import { useLoad } from "../core/load";
import { deviceLink, encode, withParams } from "../core/location";
import { may } from "../core/session";
import type { Device } from "../schemas";
import { Icon } from "./icon";
import { notify } from "./overlay";

const QUERY = /^\s*select\s/i;
const MOST_SUGGESTIONS = 8;
const TYPING_PAUSE_MS = 150;
const CONDITIONS = ["status = 'disabled'", "connectionState = 'Connected'", "connectionState = 'Disconnected'"];

export const ID_CHARACTERS = /^[\w\-.%*?!(),:=@$'+#;]{0,128}$/;

/** An id has no spaces, double quotes or angle brackets, but may have `=`, `'` and `(`. A label may have spaces. */
export const isCondition = (text: string): boolean =>
  /[<>"]|^(tags|properties|capabilities)\..*=|^\w+!?='.*'$|^(is_\w+|startswith|endswith)\(/i.test(text) ||
  (/\s/.test(text) && /[=[]|\w\(|'.*'|\b(tags|properties|capabilities)\./i.test(text));

/** Returns the condition for the start of an id, or for a part of an id or a label. */
export function textCondition(text: string, isAnywhere = false): string {
  if (!isAnywhere && ID_CHARACTERS.test(text)) return `STARTSWITH(deviceId, ${quote(text)})`;
  const like = `LIKE ${quote(`%${text.replace(/[%_~]/g, "~$&")}%`)} ESCAPE '~'`;
  return `(deviceId ${like} OR tags.label ${like})`;
}

const isRegistered = async (id: string): Promise<boolean> =>
  Boolean(await api(`/${may("read-devices") ? "devices" : "twins"}/${encode(id)}`));

/** Returns the page of the device with this id, or else that of the query or of the matching devices. */
async function destination(q: string): Promise<string> {
  if (may("read-twins") && QUERY.test(q)) return withParams("#/queries", { q });
  const exists = ID_CHARACTERS.test(q) && (await isRegistered(q).catch(() => false));
  return exists ? deviceLink(q) : withParams("#/devices", { q });
}

export function GlobalSearch(): VNode {
  const [text, setText] = useState("");
  const [prefix, setPrefix] = useState("");
  useLayoutEffect(() => {
    const timer = setTimeout(() => setPrefix(text.trim()), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text]);
  const { data } = useLoad(
    may("read-devices") && ID_CHARACTERS.test(prefix) && prefix,
    () => page<Device>(`/devices?top=${MOST_SUGGESTIONS}`, prefix, undefined, MOST_SUGGESTIONS),
    0,
  );
  const candidates = [...(data?.rows.map((row) => row.deviceId) ?? []), ...CONDITIONS];
  const label = isCustomer() ? "Go to a device" : "Go to a device, or query";
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    if (isCustomer() && QUERY.test(text)) return notify("Enter a device's id, or a condition without SELECT", "bad");
    if (text.trim()) location.hash = await destination(text.trim());
    setText("");
  };
  return (
    <form class="search" onSubmit={submit}>
      <Icon name="search" />
      <input
        id="search"
        list="suggestions"
        aria-label={label}
        placeholder={label}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <datalist id="suggestions">
        {candidates.map((value) => value.startsWith(prefix) && <option key={value} value={value} />)}
      </datalist>
      <kbd>/</kbd>
    </form>
  );
}
