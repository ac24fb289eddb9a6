// Actions on one device or on several.
import type { VNode } from "preact";
import { count, plural } from "../../core/format";
import { api, Failure } from "../../core/http";
import { parseExact } from "../../core/json";
import { changes } from "../../core/load";
import { encode, type Place } from "../../core/location";
import { may } from "../../core/session";
import { roost } from "../../core/shell";
import { createStore } from "../../core/store";
import { Affected } from "../../parts/affected";
import { Button } from "../../parts/controls";
import { confirmButton, type EditorProps, editorButton } from "../../parts/editor";
import type { Content } from "../../parts/layout";
import { dialog, notifyFailure, remove } from "../../parts/overlay";
import { type Selection, SelectionActions } from "../../parts/selection";
import type { Device } from "../../schemas";
import { REASON, updateDevice } from "../device/identity";
import { readMatches } from "./query";

/** A browser opens six connections to a host, and the page needs some itself. */
const CONCURRENT_REQUESTS = 4;
const NAMED_DEVICES = 10;
/** The browser sends a request or two for each selected device. */
const MOST_SELECTED = 10_000;
const MOST_IN_COMMAND = 100;

/** The progress of the running action. */
const progress = createStore<{ done: number; total: number } | undefined>(undefined);

function Progress(): Content {
  const running = progress.use();
  if (!running || running.total <= NAMED_DEVICES) return undefined;
  return <p>{`${count(running.done)} of ${count(running.total)} done. Closing this dialog stops the rest.`}</p>;
}

const commandFor = (ids: string[], command: () => string): string =>
  ids.length > MOST_IN_COMMAND ? "# Too many ids to show. roost device list --where lists them." : command();

const subject = (ids: string[]): string => (ids.length === 1 ? ids.join() : plural(ids.length, "device"));
const listed = (ids: string[]): string =>
  ids.slice(0, NAMED_DEVICES).join(", ") + (ids.length > NAMED_DEVICES ? ", …" : "");

const consequence = (text: string, ids: string[]): VNode => (
  <>
    <p>{text}</p>
    <Affected devices={ids.length} />
    {ids.length > 1 && <p class="soft">{listed(ids)}</p>}
    <Progress />
  </>
);

/**
 * Calls `run` with each encoded id, until the dialog is closed. A failure does not stop the others, and is reported at
 * the end.
 */
async function forEachDevice(ids: string[], run: (path: string) => Promise<unknown>): Promise<void> {
  const opened = dialog.value;
  const pending = ids.values();
  const failures = new Map<string, Failure>();
  let done = 0;
  const work = async (): Promise<void> => {
    for (const id of pending) {
      if (dialog.value !== opened) return;
      await run(encode(id)).catch((failure) => failures.set(id, failure));
      progress.set({ done: ++done, total: ids.length });
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, work));
  progress.set(undefined);
  if (done < ids.length) {
    changes.set(changes.value + 1);
    const failed = failures.size ? `, and failed for ${listed([...failures.keys()])}` : "";
    throw new Failure(`Stopped. Done for ${count(done - failures.size)} of ${subject(ids)}${failed}`);
  }
  const [first] = failures.values();
  if (!first) return;
  if (failures.size === ids.length) throw first;
  changes.set(changes.value + 1);
  throw new Failure(
    `Done for ${ids.length - failures.size} of ${subject(ids)}, but not for ${listed([...failures.keys()])}. ${first.message}`,
  );
}

/** `reason` is the present one of a single device. Without it, an empty field keeps the reason of each. */
export function statusButton(verb: "Enable" | "Disable", ids: string[], reason?: string): VNode {
  const isDisabling = verb === "Disable";
  const status = isDisabling ? "disabled" : "enabled";
  const effect = isDisabling
    ? "A disabled device is disconnected at once, and refused until you enable it."
    : "An enabled device may connect again.";
  const isChanged = (text: string): boolean => text !== (reason ?? "");
  const editor: EditorProps = {
    submit: verb,
    look: isDisabling ? "destroy" : "primary",
    done: `${verb}d ${subject(ids)}`,
    intro: consequence(effect, ids),
    initial: { statusReason: reason },
    inputs: [{ ...REASON, placeholder: reason === undefined ? "Unchanged" : "" }],
    command: ({ statusReason = "" }) =>
      commandFor(ids, () =>
        roost(`device ${verb.toLowerCase()}`, ids, { reason: isChanged(statusReason) && [statusReason] }),
      ),
    run: ({ statusReason = "" }) =>
      forEachDevice(ids, async (path) =>
        updateDevice(await api<Device>(`/devices/${path}`), {
          status,
          ...(isChanged(statusReason) && { statusReason: statusReason || null }),
        }),
      ),
  };
  return editorButton(verb, `${verb} ${subject(ids)}?`, () => editor, isDisabling ? "danger" : undefined);
}

export function deleteButton(ids: string[], onDeleted: () => void): VNode {
  // A second attempt finds some of them gone.
  const run = (path: string): Promise<unknown> =>
    remove(`/devices/${path}`).catch((failure: Failure) => failure.status === 404 || Promise.reject(failure));
  const warning = consequence("Keys, twins, modules and waiting messages are deleted for good.", ids);
  const command = commandFor(ids, () => roost("device delete", ids));
  return confirmButton("Delete", subject(ids), warning, command, () => forEachDevice(ids, run).then(onDeleted));
}

const twinsEditor = (ids: string[]): EditorProps => ({
  submit: "Update",
  done: `Updated ${subject(ids)}`,
  intro: consequence("Objects are merged into each twin, and null removes a property.", ids),
  inputs: ({ desired }) => [
    { name: "tags", label: "Tags", type: "json", placeholder: '{"site": "north"}', required: !desired?.trim() },
    { name: "desired", label: "Desired properties", type: "json", placeholder: '{"interval": 10}' },
  ],
  command: ({ tags, desired }) =>
    commandFor(ids, () =>
      ids.map((id) => roost("twin update", [id], { tags: tags?.trim(), desired: desired?.trim() })).join("\n"),
    ),
  run: ({ tags, desired }) => {
    const body = {
      ...(tags?.trim() && { tags: parseExact(tags) }),
      ...(desired?.trim() && { properties: { desired: parseExact(desired) } }),
    };
    return forEachDevice(ids, (path) => api(`/twins/${path}`, { method: "PATCH", body }));
  },
});

interface Matches {
  params: Place["params"];
  count: number;
}

/** Returns the ids of all matches as they are now, so that an action changes no device that matches only later. */
async function matchingIds({ params, count: expected }: Matches): Promise<string[]> {
  if (expected <= MOST_SELECTED) {
    const { rows, isComplete } = await readMatches<{ deviceId: string }>(["deviceId"], params, MOST_SELECTED);
    if (isComplete) return rows.map((row) => row.deviceId).sort();
  }
  throw new Failure(`At most ${count(MOST_SELECTED)} devices can be selected. Narrow the filter, or create a job`);
}

interface Props extends Selection {
  /** Present if the list has further pages. */
  matches?: Matches;
}

export function SelectionBar({ matches, ...selection }: Props): VNode {
  const { ids, onChange } = selection;
  const clear = (): void => onChange([]);
  const selectAll = matches && (
    <Button onClick={() => matchingIds(matches).then(onChange, notifyFailure)}>
      Select all {count(matches.count)} matches
    </Button>
  );
  return (
    <SelectionActions {...selection} noun="device" selectAll={selectAll}>
      {ids.length > 0 && (
        <>
          <Button onClick={clear}>Clear</Button>
          {may("write-twins") && editorButton("Update twins", `Update ${subject(ids)}`, () => twinsEditor(ids))}
          {may("write-devices") && [
            statusButton("Enable", ids),
            statusButton("Disable", ids),
            deleteButton(ids, clear),
          ]}
        </>
      )}
    </SelectionActions>
  );
}
