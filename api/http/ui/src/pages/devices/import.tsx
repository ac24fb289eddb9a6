// Importing devices from a file.
import type { VNode } from "preact";
import { saveFile } from "../../core/download";
import { count, isObject, plural } from "../../core/format";
import { type Failure, send } from "../../core/http";
import { roost } from "../../core/shell";
import { Affected } from "../../parts/affected";
import { Button } from "../../parts/controls";
import { type EditorProps, FieldError, type Files } from "../../parts/editor";
import { Facts, Notice } from "../../parts/layout";
import { show } from "../../parts/overlay";
import { Table } from "../../parts/table";
import type { ImportReport } from "../../schemas";

/** The file is read into memory. */
const LARGEST_FILE_MIB = 100;
/** A browser reads no response until it has sent the whole request, so a long one could block both sides. */
const LINES_PER_REQUEST = 1000;
const SHOWN_ERRORS = 20;

interface Outcome {
  succeeded: number;
  failed: number;
  errors: Extract<ImportReport, { type: "error" }>[];
  /** Why the import ended early. */
  interruption?: string;
}

async function readLines({ file }: Files): Promise<string[]> {
  if (!file || file.size > LARGEST_FILE_MIB * 2 ** 20) {
    throw new FieldError("file", `Choose a file of at most ${LARGEST_FILE_MIB} MiB, or use roost import`);
  }
  return (await file.text()).trimEnd().split("\n");
}

function parseLine(line: string, number: number): Record<string, unknown> {
  try {
    const document: unknown = JSON.parse(line);
    if (isObject(document)) return document;
  } catch {
    // Reported below.
  }
  throw new FieldError("file", `Line ${number} is not a JSON object. For tables and other formats, use roost import`);
}

/** Counts the devices in a file, and its lines by their `importMode`. */
function preview(lines: string[]): VNode {
  const documents = lines.flatMap((line, index) => (line.trim() ? [parseLine(line, index + 1)] : []));
  if (!documents.length) throw new FieldError("file", "The file is empty");
  const modes = Map.groupBy(documents, ({ importMode }) => `${importMode ?? "createOrUpdate"}`);
  return (
    <>
      <Affected devices={new Set(documents.map(({ id, deviceId }) => id ?? deviceId)).size} />
      <Facts facts={Object.fromEntries([...modes].map(([mode, { length }]) => [mode, plural(length, "line")]))} />
    </>
  );
}

async function upload(lines: string[]): Promise<Outcome> {
  const outcome: Outcome = { succeeded: 0, failed: 0, errors: [] };
  for (let start = 0; start < lines.length && !outcome.interruption; start += LINES_PER_REQUEST) {
    try {
      const body = `${lines.slice(start, start + LINES_PER_REQUEST).join("\n")}\n`;
      const response = await send(`/api/admin/import?firstLine=${start + 1}`, {
        body,
        headers: { "content-type": "application/x-ndjson" },
      });
      const reports = (await response.text())
        .split("\n")
        .flatMap((line): ImportReport[] => (line ? [JSON.parse(line)] : []));
      const result = reports.find((report) => report.type === "result");
      outcome.errors.push(...reports.filter((report) => report.type === "error"));
      outcome.succeeded += result?.succeeded ?? 0;
      outcome.failed += result?.failed ?? 0;
      if (!result?.complete) throw new Error(result?.reason ?? "The response ended early");
    } catch (failure) {
      if (start === 0 && (failure as Failure).status) throw failure;
      outcome.interruption = `${(failure as Error).message}. The lines from ${start + 1} on may not have been imported.`;
    }
  }
  return outcome;
}

const report = ({ succeeded, failed, errors, interruption }: Outcome): VNode => (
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
        ["Error", (row) => row.errorStatus, "wide"],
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
  intro: "A line replaces the device with its id, unless its importMode says otherwise.",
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
  dryRun: async (_, files) => preview(await readLines(files)),
  run: async (_, files) => show("Result of the import", report(await upload(await readLines(files)))),
});
