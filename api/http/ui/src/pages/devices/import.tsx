// Importing devices from a file.
import type { VNode } from "preact";
import { saveFile } from "../../core/download";
import { count, isObject, plural } from "../../core/format";
import { capitalize, type Failure, send } from "../../core/http";
import { roost } from "../../core/shell";
import { Button } from "../../parts/controls";
import { type EditorProps, FieldError, type Files } from "../../parts/editor";
import { Notice } from "../../parts/layout";
import { show } from "../../parts/overlay";
import { Table } from "../../parts/table";
import type { ImportReport } from "../../schemas";
import { type LineReport, preview } from "./import-preview";

/** The hub's limit for a request that it buffers. */
const LARGEST_REQUEST_MIB = 16;
/** A larger file of JSON lines is read into memory, and sent in parts. */
const LARGEST_FILE_MIB = 100;
const CHARACTERS_PER_PART = 2 ** 21;
const SHOWN_ERRORS = 20;

interface Outcome {
  succeeded: number;
  failed: number;
  /** The failed lines, and in a dry run also those that would change something. */
  reports: LineReport[];
  /** Why the import ended early. */
  interruption?: string;
}

/** A request: a part of the file, and the number of its first line. */
interface Part {
  body: Blob | string;
  firstLine: number;
}

function isDocument(line: string): boolean {
  try {
    return isObject(JSON.parse(line));
  } catch {
    return false;
  }
}

/** Returns the requests for a file. Only JSON lines can be split without parsing, which is left to the hub. */
async function split({ file }: Files): Promise<Part[]> {
  if (!file?.size) throw new FieldError("file", "The file is empty");
  if (file.size <= LARGEST_REQUEST_MIB * 2 ** 20) return [{ body: file, firstLine: 1 }];
  const lines = file.size > LARGEST_FILE_MIB * 2 ** 20 ? [] : (await file.text()).trimEnd().split("\n");
  if (!isDocument(lines[0] ?? "")) {
    const limits = `${LARGEST_REQUEST_MIB} MiB, or ${LARGEST_FILE_MIB} MiB of JSON lines`;
    throw new FieldError("file", `Choose a file of at most ${limits}. For a larger one, use roost import`);
  }
  const parts: Part[] = [];
  for (let start = 0, end = 0; start < lines.length; start = end) {
    for (let size = 0; end < lines.length && size < CHARACTERS_PER_PART; end++) size += (lines[end]?.length ?? 0) + 1;
    parts.push({ body: `${lines.slice(start, end).join("\n")}\n`, firstLine: start + 1 });
  }
  return parts;
}

async function upload(files: Files, isDryRun: boolean): Promise<Outcome> {
  const outcome: Outcome = { succeeded: 0, failed: 0, reports: [] };
  for (const { body, firstLine } of await split(files)) {
    let done = firstLine - 1;
    try {
      // A browser reads no response until it has sent the whole request, so the hub must buffer it.
      const response = await send(`/api/admin/import?buffer=true&firstLine=${firstLine}&dryRun=${isDryRun}`, {
        body,
        headers: { "content-type": "application/octet-stream" },
      });
      const reports = (await response.text())
        .split("\n")
        .flatMap((line): ImportReport[] => (line ? [JSON.parse(line)] : []));
      const result = reports.find((report) => report.type === "result");
      outcome.reports = outcome.reports.concat(
        reports.filter((report) => report.type === "error" || report.type === "change"),
      );
      outcome.succeeded += result?.succeeded ?? 0;
      outcome.failed += result?.failed ?? 0;
      done = Math.max(done, result?.line ?? 0);
      if (!result?.complete) throw new Error(capitalize(result?.reason ?? "the response ended early"));
    } catch (failure) {
      if (isDryRun || (firstLine === 1 && (failure as Failure).status)) throw failure;
      const interruption = `${(failure as Error).message}. The lines from ${done + 1} on may not have been imported.`;
      return { ...outcome, interruption };
    }
  }
  return outcome;
}

const report = ({ succeeded, failed, reports: errors, interruption }: Outcome): VNode => (
  <>
    <Notice
      tone={interruption ? "bad" : failed ? "warn" : "good"}
      title={`${plural(succeeded, "line")} imported, ${count(failed)} failed`}
    >
      {interruption}
    </Notice>
    <Table
      label="Failed lines"
      rows={{ data: errors.slice(0, SHOWN_ERRORS) }}
      columns={[
        ["Line", (row) => row.line, "number"],
        ["Device", (row) => row.deviceId, "wrap"],
        ["Error", (row) => row.type === "error" && row.errorStatus, "wide"],
      ]}
    />
    {errors.length > SHOWN_ERRORS && (
      <Button
        onClick={() =>
          saveFile(
            "import-errors.jsonl",
            errors.map((error) => `${JSON.stringify(error)}\n`),
          )
        }
      >
        Download {plural(errors.length, "error")}
      </Button>
    )}
  </>
);

export const importEditor = (): EditorProps => ({
  submit: "Import",
  intro:
    "A line creates or updates the device with its id, unless its importMode says otherwise. Fields that it omits keep their values; tags that it gives replace the old ones.",
  inputs: [
    {
      name: "file",
      label: "File",
      type: "file",
      required: true,
      hint: 'CSV with a header such as id,site,tags.room.floor, or JSON lines such as {"id": "pump-1", "tags": {"site": "north"}}',
    },
  ],
  command: ({ file }) => roost("import", [file]),
  dryRun: async (_, files) => {
    const { succeeded, reports } = await upload(files, true);
    return preview(succeeded, reports);
  },
  run: async (_, files) => show("Result of the import", report(await upload(files, false))),
});
