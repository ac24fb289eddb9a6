// Mutes, which hold back the notifications of alarms for a time.
import { mayOwn, useOwners } from "../../core/customers";
import { toList, toTime } from "../../core/fields";
import { clock, count, NONE } from "../../core/format";
import { api } from "../../core/http";
import { useApi } from "../../core/load";
import { may } from "../../core/session";
import { roost } from "../../core/shell";
import type { Fields } from "../../parts/controls";
import type { EditorProps, Inputs } from "../../parts/editor";
import { Card, type Content, Notice } from "../../parts/layout";
import { action } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { ago, badge } from "../../parts/values";
import type { AlarmMute, AlarmMuteRequest, MuteWindow } from "../../schemas";

const ROUTE = "/alarms/mutes";
const MOST_NAMED_DEVICES = 5;
const RECURRING = "recurring";
const REFRESH_MS = 10_000;
const DURATIONS = { "1h": "1 hour", "8h": "8 hours", "1d": "1 day", "7d": "7 days", "": "Until a time" };

export type Scope = Pick<AlarmMuteRequest, "deviceIds" | "rule" | "sensor">;

function describe({ deviceIds, rule, sensor }: Scope): string {
  const named = deviceIds?.slice(0, MOST_NAMED_DEVICES).join(", ") || "All devices";
  const more = (deviceIds?.length ?? 0) - MOST_NAMED_DEVICES;
  const devices = more > 0 ? `${named} and ${count(more)} more` : named;
  return `${devices}${sensor ? `, sensor ${sensor}` : ""}: ${rule ?? "all rules"}`;
}

const hours = ({ days, from, to, timeZone }: MuteWindow): string =>
  `Every ${days?.join(", ") || "day"} from ${from} to ${to}, ${timeZone ?? "UTC"}`;

function terms({ duration, until, note, days, from = "", to = "", timeZone }: Fields): AlarmMuteRequest {
  const time =
    duration === RECURRING
      ? { window: { days: toList(days), from, to, timeZone } }
      : { duration: duration || undefined, until: toTime(until) };
  return { ...time, note: note?.trim() || undefined };
}

const windowInputs = (): Inputs => [
  { name: "days", label: "Days", half: true, placeholder: "mon, tue, wed", hint: "Leave it empty for every day." },
  { name: "from", label: "From", half: true, required: true, placeholder: "08:00" },
  { name: "to", label: "To", half: true, required: true, placeholder: "18:00" },
  {
    name: "timeZone",
    label: "Time zone",
    required: true,
    initial: Intl.DateTimeFormat().resolvedOptions().timeZone,
    suggestions: Intl.supportedValuesOf("timeZone"),
  },
];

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
        Reminders by mail, chat and Alertmanager pause. Those of other systems continue.
      </p>
    </>
  ),
  inputs: ({ duration }) => [
    {
      name: "duration",
      label: "Duration",
      half: true,
      choices: { ...DURATIONS, ...(may("write-configurations") && { [RECURRING]: "Each day or week" }) },
    },
    duration === "" && { name: "until", label: "Until", type: "datetime-local", required: true, half: true },
    ...(duration === RECURRING ? windowInputs() : []),
    { name: "note", label: "Note" },
  ],
  command(values) {
    const { duration, until, window, note } = terms(values);
    const weekly = window && {
      days: window.days?.join(),
      hours: `${window.from}-${window.to}`,
      "time-zone": window.timeZone,
    };
    const flags = { for: duration, until, ...weekly, note };
    return scopes
      .map(({ deviceIds, ...scope }) => roost("alarm mute", deviceIds ?? [], { ...scope, ...flags }))
      .join("\n");
  },
  async run(values) {
    const mutes: AlarmMute[] = [];
    for (const scope of scopes) mutes.push(await api(ROUTE, { body: { ...scope, ...terms(values) } }));
    return { warnings: [...new Set(mutes.flatMap((mute) => mute.warnings ?? []))] };
  },
});

const unmuteButton = ({ id, deviceIds, window }: AlarmMute): Content =>
  mayOwn("write-twins") &&
  deviceIds.every((device) => mayOwn("write-twins", device)) &&
  ((deviceIds.length > 0 && !window) || may("write-configurations")) &&
  action("Unmute", "The mute has ended", `${ROUTE}/${id}`, { method: "DELETE" });

export const useMutes = (): AlarmMute[] =>
  useApi<AlarmMute[]>(mayOwn("read-twins") && ROUTE, REFRESH_MS).data ?? [];

/** Marks a device, or one of its sensors, that a mute names and applies to now. */
export function mutedBadge(mutes: AlarmMute[], id: string, sensor?: string | null): Content {
  const own = mutes.filter(
    (mute) => mute.until && mute.deviceIds.includes(id) && (!mute.sensor || !sensor || mute.sensor === sensor),
  );
  const isWhole = own.some((mute) => !mute.rule && (!mute.sensor || sensor));
  return own.length > 0 && badge(isWhole ? "muted" : "partly muted");
}

/** The mutes that name a device, for the top of its page. */
export function MuteNotices({ id }: { id: string }): Content {
  const mutes = useMutes().filter(({ deviceIds }) => deviceIds.includes(id));
  useOwners(mutes.flatMap((mute) => mute.deviceIds));
  return mutes.map((mute) => (
    <Notice
      key={mute.id}
      tone="info"
      title={mute.until ? `Muted until ${clock(mute.until)}` : "Muted at certain hours"}
      actions={unmuteButton(mute)}
    >
      {[describe(mute), mute.window && hours(mute.window), mute.note].filter(Boolean).join(" · ")}
    </Notice>
  ));
}

export function Mutes(): Content {
  const rows = useApi<AlarmMute[]>(ROUTE);
  useOwners(rows.data?.flatMap((mute) => mute.deviceIds) ?? []);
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
          ["Ends", ({ window, until }) => (window ? hours(window) : ago(until)), "wrap"],
          ["By", (mute) => mute.createdBy || NONE],
          ["Note", (mute) => mute.note, "wrap"],
          mayOwn("write-twins") && ["Actions", unmuteButton, "actions"],
        ]}
      />
    </Card>
  );
}
