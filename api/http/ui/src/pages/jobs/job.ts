import type { Job as Document } from "../../schemas";

/** The field `rollout` of a job. */
export interface Rollout {
  waves?: (string | number)[];
  ratePerMinute?: number;
  soakSeconds: number;
  manual: boolean;
  abort?: { failedPercent: number; minDevices: number; action: "pause" | "cancel" };
  succeedWhen?: string;
  failWhen?: string;
  timeoutSeconds: number;
  retries: number;
  retryDelaySeconds: number;
  continuous: boolean;
  window?: { days?: string[]; from: string; to: string; timeZone?: string | null; timeZoneTag?: string | null };
}

/** A job with the fields that the OpenAPI document leaves open. */
export type Job = Document & {
  deviceJobStatistics: Record<`${"device" | "succeeded" | "failed" | "running" | "pending" | "canceled"}Count`, number>;
  rolloutStatus: { state: string; wave: number; reason: string | null; soakEndTime?: string; nextWindowTime?: string };
  rollout?: Rollout;
};
