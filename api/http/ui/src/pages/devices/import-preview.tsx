// The result of an import's dry run.
import type { VNode } from "preact";
import { saveFile } from "../../core/download";
import { count, leaves, plural } from "../../core/format";
import { Button } from "../../parts/controls";
import { Notice } from "../../parts/layout";
import { Table } from "../../parts/table";
import { Warnings } from "../../parts/warnings";
import type { ImportFieldChange, ImportReport } from "../../schemas";
import { isNumberText } from "./numeric-text";

const SHOWN_LINES = 50;
/** The order of the table, so that a long list of creations hides nothing. */
const ACTIONS = ["fail", "delete", "update", "create"] as const;

export type LineReport = Extract<ImportReport, { type: "error" | "change" }>;

const actionOf = (report: LineReport): (typeof ACTIONS)[number] => (report.type === "error" ? "fail" : report.action);

function describe({ field, effect, old, new: value }: ImportFieldChange): string {
  const [before, after] = [JSON.stringify(old), JSON.stringify(value)];
  if (before && after) return `${field}: ${before} → ${after}`;
  return `${field}: ${effect}${before ? ` (was ${before})` : after ? ` ${after}` : ""}`;
}

function details(report: LineReport): string[] {
  if (report.type === "error") return [report.errorStatus];
  const more = report.unlistedFields ? [`and ${count(report.unlistedFields)} more`] : [];
  return [...report.fields.map(describe), ...more];
}

/** Returns the tags that get only numbers, but as text. The tags of a new device may be reported as one object. */
function numericTextTags(reports: LineReport[]): string[] {
  const values = reports
    .flatMap((report) => (report.type === "change" ? report.fields : []))
    .flatMap((change) => leaves(change.new, change.field))
    .filter(([path, value]) => path.startsWith("tags.") && value != null);
  return [...Map.groupBy(values, ([path]) => path)]
    .filter(([, group]) => group.every(([, value]) => isNumberText(value)))
    .map(([path]) => path);
}

/** Shows the totals and the first changes. `succeeded` also counts the lines that would change nothing. */
export function preview(succeeded: number, reports: LineReport[], warnings: string[]): VNode {
  const groups = Map.groupBy(reports, actionOf);
  const total = (action: (typeof ACTIONS)[number]): number => groups.get(action)?.length ?? 0;
  const changes = (["create", "update", "delete"] as const).map((action) => `${count(total(action))} to ${action}`);
  const unchanged = succeeded - (reports.length - total("fail"));
  const shown = ACTIONS.flatMap((action) => groups.get(action)?.slice(0, SHOWN_LINES) ?? []);
  const numeric = numericTextTags(reports);
  const download = (): void =>
    void saveFile(
      "import-changes.jsonl",
      reports.map((report) => `${JSON.stringify(report)}\n`),
    );
  return (
    <>
      <Notice
        tone={total("fail") ? "warn" : "good"}
        title={`${changes.join(", ")}, ${count(unchanged)} unchanged, ${count(total("fail"))} would fail`}
      >
        Nothing has been changed yet.
      </Notice>
      <Warnings warnings={warnings} />
      {numeric.length > 0 && (
        <Notice tone="info" title={`The numbers in ${numeric.join(", ")} will be stored as text`}>
          To compare them as numbers, add :json to the name of a CSV column, as in {numeric[0]}:json.
        </Notice>
      )}
      <Table
        label="Changes"
        rows={{ data: shown }}
        columns={[
          ["Line", (row) => row.line, "number"],
          ["Device", (row) => [row.deviceId, row.moduleId].filter(Boolean).join("/"), "wrap"],
          ["Action", actionOf],
          ["Fields", (row) => details(row).map((text, index) => <div key={index}>{text}</div>), "wide"],
        ]}
      />
      {reports.length > shown.length && (
        <Button onClick={download}>Download all {plural(reports.length, "line")}</Button>
      )}
    </>
  );
}
