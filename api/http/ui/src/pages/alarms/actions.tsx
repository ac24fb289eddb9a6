// Acknowledging, clearing, annotating and muting open alarms.
import { plural } from "../../core/format";
import { api, Failure } from "../../core/http";
import { changes } from "../../core/load";
import { roost } from "../../core/shell";
import { Button } from "../../parts/controls";
import { type EditorProps, editorButton } from "../../parts/editor";
import type { Content } from "../../parts/layout";
import { notify, notifyFailure } from "../../parts/overlay";
import type { Alarm, AlarmActionResult } from "../../schemas";
import { muteEditor } from "./mutes";

/** Fails if the hub skips all alarms, and warns if it skips some. */
function report(verb: string, { done, skipped }: AlarmActionResult): void {
  const cause = skipped[0] && `Skipped ${skipped.length}. ${skipped[0].deviceId}: ${skipped[0].reason}`;
  if (cause && !done) throw new Failure(cause);
  notify(`${verb} ${plural(done, "alarm")}${cause ? `. ${cause}` : ""}`, cause ? "warn" : "good");
}

const post = (route: string, alarms: Alarm[], note?: string): Promise<AlarmActionResult> =>
  api(`/alarms/${route}`, {
    body: {
      alarms: alarms.map(({ deviceId, rule, sensor, since }) => ({ deviceId, rule, sensor, since })),
      note: note?.trim() || undefined,
    },
  });

export function acknowledgeButton(alarms: Alarm[], onDone?: () => void): Content {
  const run = async (): Promise<void> => {
    report("Acknowledged", await post("acknowledge", alarms));
    onDone?.();
    changes.set(changes.value + 1);
  };
  return <Button onClick={() => run().catch(notifyFailure)}>Acknowledge</Button>;
}

/** Returns the buttons for the selected alarms. */
export function alarmButtons(alarms: Alarm[], onDone: () => void): Content {
  const scopes = [...Map.groupBy(alarms, ({ rule, sensor }) => JSON.stringify([rule, sensor])).values()].map(
    (group) => ({ deviceIds: group.map((alarm) => alarm.deviceId), rule: group[0]?.rule, sensor: group[0]?.sensor }),
  );
  const button = (title: string, props: EditorProps): Content =>
    editorButton(props.submit, `${title} ${plural(alarms.length, "alarm")}`, () => ({
      ...props,
      run: async (values, files) => props.run?.(values, files).then(onDone),
    }));
  const command = (verb: string, note?: string): string =>
    scopes.map(({ deviceIds, ...scope }) => roost(`alarm ${verb}`, deviceIds, { ...scope, note })).join("\n");
  return [
    acknowledgeButton(alarms, onDone),
    button("Mute", muteEditor(scopes)),
    button("Add a note to", {
      submit: "Add note",
      inputs: [{ name: "note", label: "Note", required: true }],
      command: ({ note }) => command("note", note),
      run: async ({ note }) => report("Added the note to", await post("notes", alarms, note)),
    }),
    button("Clear", {
      submit: "Clear alarms",
      intro: "A cleared alarm moves to the history. The next message that meets its rule raises it again.",
      inputs: [{ name: "note", label: "Note" }],
      command: ({ note }) => command("clear", note),
      run: async ({ note }) => report("Cleared", await post("clear", alarms, note)),
    }),
  ];
}
