// A device's alarms.
import type { VNode } from "preact";
import { mayOwn } from "../../core/customers";
import { deviceLink } from "../../core/location";
import { may } from "../../core/session";
import { editorButton } from "../../parts/editor";
import { Card, type Content, Empty, Notice } from "../../parts/layout";
import { ago } from "../../parts/values";
import { acknowledgement, cause, muteBadge, OpenAlarms, PastAlarms, severityTone, useAlarms } from "../alarms/list";
import { MuteNotices, muteEditor } from "../alarms/mutes";
import type { Subject } from "./subject";

/** The open alarms and the mutes, for the top of the device's summary. */
export function AlarmNotices({ id, module }: Subject): Content {
  const { data } = useAlarms(!module && mayOwn("read-twins") && "/alarms", { device: id });
  const alarms = data?.map((alarm) => (
    <Notice
      key={`${alarm.rule} ${alarm.sensor}`}
      tone={severityTone(alarm.severity)}
      title={`${alarm.severity === "critical" ? "Critical alarm" : "Alarm"} ${alarm.rule}${alarm.raiseWhen || alarm.field ? "" : ": this device is silent"}`}
      actions={!alarm.acknowledgedTime && mayOwn("write-twins", id) && acknowledgement(alarm)}
    >
      {alarm.sensor && `Sensor ${alarm.sensor} · `}
      {cause(alarm)} · Raised {ago(alarm.since)}
      {alarm.acknowledgedTime && [" · ", acknowledgement(alarm)]} {muteBadge(alarm)}
    </Notice>
  ));
  return [alarms, !module && <MuteNotices key="mutes" id={id} />];
}

const alarmActions = (id: string): Content => (
  <>
    {may("read-twins") && <a href="#/alarms">All rules</a>}
    {mayOwn("write-twins", id) && editorButton("Mute device", `Mute ${id}`, () => muteEditor([{ deviceIds: [id] }]))}
  </>
);

export const Alarms = ({ id }: Subject): VNode => (
  <>
    <MuteNotices id={id} />
    <Card title="Open alarms" actions={alarmActions(id)}>
      <OpenAlarms
        filter={{ device: id }}
        empty={
          <Empty title="No open alarms">
            {may("write-configurations") &&
              may("read-events") && [
                "To watch a value, set a threshold on ",
                <a key="chart" href={deviceLink(id, "telemetry")}>
                  its chart
                </a>,
                ".",
              ]}
          </Empty>
        }
      />
    </Card>
    <Card title="Past alarms" note="The one that ended last is on top">
      <PastAlarms filter={{ device: id }} empty={<Empty title="No past alarms" />} />
    </Card>
  </>
);
