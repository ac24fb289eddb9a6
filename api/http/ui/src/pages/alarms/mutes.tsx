// Mutes, which hold back the notifications of alarms for a time.
import { toTime } from "../../core/fields";
import { count } from "../../core/format";
import { api } from "../../core/http";
import { useApi } from "../../core/load";
import { may } from "../../core/session";
import { roost } from "../../core/shell";
import type { Fields } from "../../parts/controls";
import type { EditorProps } from "../../parts/editor";
import { Card, type Content } from "../../parts/layout";
import { action } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { ago } from "../../parts/values";
import type { AlarmMute, AlarmMuteRequest } from "../../schemas";

const ROUTE = "/alarms/mutes";
const MOST_NAMED_DEVICES = 5;

type Scope = Pick<AlarmMuteRequest, "deviceIds" | "rule" | "sensor">;

function describe({ deviceIds, rule, sensor }: Scope): string {
  const named = deviceIds?.slice(0, MOST_NAMED_DEVICES).join(", ") || "All devices";
  const more = (deviceIds?.length ?? 0) - MOST_NAMED_DEVICES;
  const devices = more > 0 ? `${named} and ${count(more)} more` : named;
  return `${devices}${sensor ? `, sensor ${sensor}` : ""}: ${rule ?? "all rules"}`;
}

const terms = ({ duration, until, note }: Fields): Partial<Fields> => ({
  duration: duration || undefined,
  until: toTime(until),
  note: note?.trim() || undefined,
});

/** Describes the form that creates a mute for each scope. */
export const muteEditor = (scopes: Scope[]): EditorProps => ({
  submit: "Mute",
  done: "The alarms are muted",
  intro: (
    <>
      {scopes.map(describe).map((text) => (
        <p key={text}>
          <b>{text}</b>
        </p>
      ))}
      <p>New alarms are listed, but nobody is notified unless they are still open when the mute ends.</p>
      <p class="soft">
        An alert that already fires in Alertmanager gets a silence, which stops its reminders. If the hub cannot create
        one, they continue, and the endpoint's test says why. Reminders from other systems always continue.
      </p>
    </>
  ),
  inputs: ({ duration }) => [
    {
      name: "duration",
      label: "Duration",
      half: true,
      choices: { "1h": "1 hour", "8h": "8 hours", "1d": "1 day", "7d": "7 days", "": "Until a time" },
    },
    duration === "" && { name: "until", label: "Until", type: "datetime-local", required: true, half: true },
    { name: "note", label: "Note" },
  ],
  command(values) {
    const { duration, ...rest } = terms(values);
    return scopes
      .map(({ deviceIds, ...scope }) => roost("alarm mute", deviceIds ?? [], { ...scope, for: duration, ...rest }))
      .join("\n");
  },
  async run(values) {
    const mutes: AlarmMute[] = [];
    for (const scope of scopes) mutes.push(await api(ROUTE, { body: { ...scope, ...terms(values) } }));
    return { warnings: [...new Set(mutes.flatMap((mute) => mute.warnings ?? []))] };
  },
});

const unmuteButton = ({ id, deviceIds }: AlarmMute): Content =>
  (deviceIds.length > 0 || may("write-configurations")) &&
  action("Unmute", "The mute has ended", `${ROUTE}/${id}`, { method: "DELETE" });

export function Mutes(): Content {
  const rows = useApi<AlarmMute[]>(ROUTE);
  if (!rows.data?.length) return undefined;
  return (
    <Card title="Mutes">
      <Table
        label="Mutes"
        stacked
        rows={rows}
        rowKey={(mute) => mute.id}
        columns={[
          ["Devices and rule", describe, "wrap"],
          ["Ends", (mute) => ago(mute.until)],
          ["By", (mute) => mute.createdBy],
          ["Note", (mute) => mute.note, "wrap"],
          may("write-twins") && ["Actions", unmuteButton, "actions"],
        ]}
      />
    </Card>
  );
}
