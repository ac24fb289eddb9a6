// The form that repeats a job for its failed devices, and the jobs that it has made.
import { api, apiExact, page } from "../../core/http";
import { encode } from "../../core/location";
import { roost } from "../../core/shell";
import { Affected } from "../../parts/affected";
import type { EditorProps } from "../../parts/editor";
import type { Job } from "./job";

const MAX_ID_LENGTH = 128;
const JOBS_PER_PAGE = 100;
const MOST_SEARCHED_PAGES = 5;

/** Returns the newest jobs, as far back as `id`. Its retries are among them. */
export async function jobsSince(id: string): Promise<Job[]> {
  const newer: Job[] = [];
  let cursor = "";
  for (let pages = 0; pages < MOST_SEARCHED_PAGES; pages++) {
    const { rows, next } = await page<Job>("/jobs/v2/query", cursor, undefined, JOBS_PER_PAGE);
    newer.push(...rows);
    if (!next || rows.some((job) => job.jobId === id)) break;
    cursor = next;
  }
  return newer;
}

/** Returns how many of a job's failed devices have succeeded since. Its retries overlap, so the best one counts. */
export function succeededOnRetry({ jobId }: Job, jobs: Job[]): number {
  const others = jobs.filter((job) => job.jobId !== jobId);
  const retries = others.filter((job) => job.retryOf === jobId);
  return Math.max(0, ...retries.map((job) => job.deviceJobStatistics.succeededCount + succeededOnRetry(job, others)));
}

/** `fw-retry` for `fw`, and `fw-retry-2` for `fw-retry`. */
function nextId(id: string): string {
  const earlier = /-retry(?:-(\d{1,6}))?$/.exec(id);
  const suffix = earlier ? `-retry-${Number(earlier[1] ?? 1) + 1}` : "-retry";
  return id.slice(0, Math.min(earlier?.index ?? id.length, MAX_ID_LENGTH - suffix.length)) + suffix;
}

async function retry(id: string, newId: string): Promise<void> {
  const old = await apiExact<Job>(`/jobs/v2/${encode(id)}`);
  const { type, updateTwin, cloudToDeviceMethod, maxExecutionTimeInSeconds } = old;
  const rollout = old.rollout && { ...old.rollout, continuous: false };
  const body = { retryOf: id, type, updateTwin, cloudToDeviceMethod, maxExecutionTimeInSeconds, rollout };
  await api(`/jobs/v2/${encode(newId)}`, { method: "PUT", body });
  location.hash = `#/jobs/${encode(newId)}`;
}

export const retryJob = ({ jobId, deviceJobStatistics, rolloutStatus }: Job, retries: string[]): EditorProps => ({
  submit: "Retry",
  intro: (
    <>
      <Affected devices={deviceJobStatistics.failedCount} />A new job repeats the task for the failed devices, with the
      same rules.
      {rolloutStatus.state === "paused" && " This job stays paused: resume it to continue with the other devices."}
    </>
  ),
  initial: { newId: nextId(retries.at(-1) ?? jobId) },
  inputs: [{ name: "newId", label: "Id of the new job", required: true, refusal: /exists|job id/ }],
  command: ({ newId }) => roost("job retry", [jobId, newId]),
  run: ({ newId = "" }) => retry(jobId, newId),
});
