import { count, plural } from "../core/format";
import { api } from "../core/http";
import { type Content, Facts, Notice } from "./layout";
import { ago } from "./values";
import { Warnings } from "./warnings";

interface Preview {
  deviceCount: number;
  connectedCount: number;
  refusedCount: number;
  waves?: number[];
  sample?: string[];
  warnings?: string[];
  nextWindowTime?: string | null;
}

/** Makes a dry run of a job or a configuration, and returns its report. */
export async function preview(path: string, body: unknown): Promise<Content> {
  const found = await api<Preview>(`${path}?dryRun=true`, { method: "PUT", body });
  return (
    <>
      <Notice
        tone={found.deviceCount && !found.refusedCount ? "info" : "warn"}
        title={`This affects ${plural(found.deviceCount, "device")}. Nothing has changed yet.`}
      >
        <Facts
          facts={{
            Connected: count(found.connectedCount),
            "Would fail": count(found.refusedCount),
            Waves: found.waves?.map(count).join(" · "),
            "Next window": found.nextWindowTime && ago(found.nextWindowTime),
            "For example": found.sample?.slice(0, 3).join(", "),
          }}
        />
      </Notice>
      <Warnings warnings={found.warnings} />
    </>
  );
}
