// The rules of a rollout, in words.
import type { VNode } from "preact";
import { count, plural } from "../../core/format";
import { Card, Facts } from "../../parts/layout";
import { code } from "../../parts/values";
import type { Rollout } from "./job";

/** A duration without rounding: `1 h 30 min`. */
export function exactDuration(seconds: number): string {
  const units: [number, string][] = [
    [seconds / 3600, "h"],
    [(seconds / 60) % 60, "min"],
    [seconds % 60, "s"],
  ];
  const parts = units.filter(([value]) => value >= 1).map(([value, unit]) => `${Math.floor(value)} ${unit}`);
  return parts.join(" ") || "0 s";
}

const threshold = ({ failedPercent, minDevices, action }: NonNullable<Rollout["abort"]>): string =>
  `${action === "cancel" ? "Cancels" : "Pauses"} above ${count(failedPercent)}% failed, ` +
  `once ${plural(minDevices, "device")} or a wave have finished`;

const hours = ({ days, from, to, timeZone, timeZoneTag }: NonNullable<Rollout["window"]>): string =>
  `${days?.join(", ") || "Daily"} ${from} to ${to} ` +
  `(${timeZoneTag ? `${timeZoneTag}, or else ` : ""}${timeZone ?? "UTC"})`;

export function Rules({ rollout }: { rollout: Rollout }): VNode {
  const { succeedWhen, failWhen, soakSeconds, abort, retries, ratePerMinute, window } = rollout;
  return (
    <Card title="Rules">
      <Facts
        facts={{
          "A device succeeds when": succeedWhen ? code(succeedWhen) : "Its task is done",
          "A device fails when": failWhen && code(failWhen),
          "Time for each device": succeedWhen && exactDuration(rollout.timeoutSeconds),
          "Soak after each wave": soakSeconds > 0 && exactDuration(soakSeconds),
          "Next wave": rollout.manual && "Waits for Resume",
          Halts: abort ? threshold(abort) : "Never",
          Retries: retries > 0 && `${retries}, after ${exactDuration(rollout.retryDelaySeconds)}`,
          Rate: ratePerMinute && `${count(ratePerMinute)} a minute`,
          Window: window && hours(window),
          "New devices": rollout.continuous && "Are added when they match",
        }}
      />
    </Card>
  );
}
