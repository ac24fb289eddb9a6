// Importing devices from a file.
import type { VNode } from "preact";
import { saveFile } from "../../core/download";
import { count, isObject, plural } from "../../core/format";
import { type Failure, send } from "../../core/http";
import { roost } from "../../core/shell";
import { Button } from "../../parts/controls";
import { type EditorProps, FieldError, type Files } from "../../parts/editor";
import { Notice } from "../../parts/layout";
import { show } from "../../parts/overlay";
import { Table } from "../../parts/table";
import type { ImportReport } from "../../schemas";
import { type LineReport, preview } from "./import-preview";

/** The file is read into memory. */
const LARGEST_FILE_MIB = 100;
/** A browser reads no response until it has sent the whole request, so a long one could block both sides. */
const LINES_PER_REQUEST = 1000;
/** A dry run waits for its response to be read, so its request must fit into the buffers of the connection. */
const CHARACTERS_PER_REQUEST = 2 ** 17;
const SHOWN_ERRORS = 20;

interface Outcome {
  succeeded: number;
  failed: number;
  /** The failed lines, and in a dry run also those that would change something. */
  reports: LineReport[];
  /** Why the import ended early. */
  interruption?: string;
}

async function readLines({ file }: Files): Promise<string[]> {
  if (!file || file.size > LARGEST_FILE_MIB * 2 ** 20) {
    throw new FieldError("file", `Choose a file of at most ${LARGEST_FILE_MIB} MiB, or use roost import`);
  }
  const text = (await file.text()).trimEnd();
  if (!text) throw new FieldError("file", "The file is empty");
  const lines = text.split("\n");
  const invalid = lines.findIndex((line) => line.trim() && !isDocument(line));
  if (invalid < 0) return lines;
  throw new FieldError(
    "file",
    `Line ${invalid + 1} is not a JSON object. For tables and other formats, use roost import`,
  );
}

function isDocument(line: string): boolean {
  try {
    return isObject(JSON.parse(line));
  } catch {
    return false;
  }
}

/** Returns the lines of the request that begins at the index `start`. */
function batch(lines: string[], start: number): string[] {
  let size = 0;
  return lines.slice(start, start + LINES_PER_REQUEST).filter((line, index) => {
    size += line.length;
    return index === 0 || size <= CHARACTERS_PER_REQUEST;
  });
}

async function upload(lines: string[], isDryRun: boolean): Promise<Outcome> {
  const outcome: Outcome = { succeeded: 0, failed: 0, reports: [] };
  for (let start = 0; start < lines.length && !outcome.interruption; ) {
    const sent = batch(lines, start);
    try {
      const response = await send(`/api/admin/import?firstLine=${start + 1}${isDryRun ? "&dryRun=true" : ""}`, {
        body: `${sent.join("\n")}\n`,
        headers: { "content-type": "application/x-ndjson" },
      });
      const reports = (await response.text())
        .split("\n")
        .flatMap((line): ImportReport[] => (line ? [JSON.parse(line)] : []));
      const result = reports.find((report) => report.type === "result");
      outcome.reports.push(...reports.filter((report) => report.type === "error" || report.type === "change"));
      outcome.succeeded += result?.succeeded ?? 0;
      outcome.failed += result?.failed ?? 0;
      if (!result?.complete) throw new Error(result?.reason ?? "The response ended early");
    } catch (failure) {
      if (isDryRun || (start === 0 && (failure as Failure).status)) throw failure;
      outcome.interruption = `${(failure as Error).message}. The lines from ${start + 1} on may not have been imported.`;
    }
    start += sent.length;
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
      hint: 'One device a line, as an export has them: {"id": "pump-1", "tags": {"site": "north"}}',
    },
  ],
  command: ({ file }) => roost("import", [file]),
  dryRun: async (_, files) => {
    const { succeeded, reports } = await upload(await readLines(files), true);
    return preview(succeeded, reports);
  },
  run: async (_, files) => show("Result of the import", report(await upload(await readLines(files), false))),
});
