// Importing devices from a file.
import type { VNode } from "preact";
import { saveFile } from "../../core/download";
import { count, isObject, plural } from "../../core/format";
import { capitalize, type Failure, send } from "../../core/http";
import { roost, shellWord } from "../../core/shell";
import { Button, type Fields } from "../../parts/controls";
import { type EditorProps, FieldError, type Files } from "../../parts/editor";
import { Notice } from "../../parts/layout";
import { show } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { Warnings } from "../../parts/warnings";
import type { ImportReport } from "../../schemas";
import { columnsOf, convert, ENCODINGS } from "./import-file";
import { type LineReport, preview } from "./import-preview";

/** The hub's limit for a request that it buffers. */
const LARGEST_REQUEST_MIB = 16;
/** A larger file of JSON lines is read into memory, and sent in parts. */
const LARGEST_FILE_MIB = 100;
const CHARACTERS_PER_PART = 2 ** 21;
const SHOWN_ERRORS = 20;
const FORCE_LABEL = "Enable devices and replace credentials";

interface Outcome {
  succeeded: number;
  failed: number;
  /** The failed lines, and in a dry run also those that would change something. */
  reports: LineReport[];
  warnings: string[];
  removedTags: string[];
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

/** Replaces the hub's advice for the command line. */
const forForm = (message: string): string =>
  message
    .replace(/convert it with `iconv.*/, "choose its encoding")
    .replace("with --id-column", "as the id column")
    .replace(/import with --force.*/, `select “${FORCE_LABEL}”`);

async function read({ encoding }: Fields, { file }: Files): Promise<Blob> {
  if (!file?.size) throw new FieldError("file", "The file is empty");
  return file.size > LARGEST_FILE_MIB * 2 ** 20 ? file : convert(file, encoding);
}

/** Returns the requests for a file. Only JSON lines can be split without parsing, which is left to the hub. */
async function split(file: Blob): Promise<Part[]> {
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

async function upload(file: Blob, { mergeTags, idColumn, force }: Fields, isDryRun: boolean): Promise<Outcome> {
  const outcome: Outcome = { succeeded: 0, failed: 0, reports: [], warnings: [], removedTags: [] };
  const options = new URLSearchParams({ dryRun: String(isDryRun), mergeTags: String(Boolean(mergeTags)) });
  if (force) options.set("force", "true");
  if (idColumn) options.set("idColumn", idColumn);
  for (const { body, firstLine } of await split(file)) {
    let done = firstLine - 1;
    try {
      // A browser reads no response until it has sent the whole request, so the hub must buffer it.
      const response = await send(`/api/admin/import?buffer=true&firstLine=${firstLine}&${options}`, {
        body,
        headers: { "content-type": "application/octet-stream", "roost-report-removed-tags": "true" },
      });
      const reports = (await response.text())
        .split("\n")
        .flatMap((line): ImportReport[] => (line ? [JSON.parse(line)] : []));
      const result = reports.find((report) => report.type === "result");
      for (const report of reports) if (report.type === "error") report.errorStatus = forForm(report.errorStatus);
      outcome.warnings.push(...(result?.warnings ?? []), ...(result?.tagWarnings ?? []));
      outcome.removedTags.push(...(result?.removedTags ?? []));
      outcome.reports = outcome.reports.concat(
        reports.filter((report) => report.type === "error" || report.type === "change"),
      );
      outcome.succeeded += result?.succeeded ?? 0;
      outcome.failed += result?.failed ?? 0;
      done = Math.max(done, result?.line ?? 0);
      if (!result?.complete) throw new Error(capitalize(forForm(result?.reason ?? "the response ended early")));
    } catch (failure) {
      if (isDryRun || (firstLine === 1 && (failure as Failure).status)) throw failure;
      const interruption = `${(failure as Error).message}. The lines from ${done + 1} on may not have been imported.`;
      return { ...outcome, interruption };
    }
  }
  return outcome;
}

const report = ({ succeeded, failed, reports: errors, warnings, removedTags, interruption }: Outcome): VNode => (
  <>
    <Notice
      tone={interruption ? "bad" : failed ? "warn" : "good"}
      title={`${plural(succeeded, "line")} imported, ${count(failed)} failed`}
    >
      {interruption}
    </Notice>
    <Warnings warnings={warnings} />
    {removedTags.length > 0 && <Notice tone="warn" title={`Removed tags: ${[...new Set(removedTags)].join(", ")}`} />}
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

function command({ file = "", encoding, mergeTags, idColumn, force }: Fields): string {
  const options = { [mergeTags ? "merge-tags" : "replace-tags"]: true, "id-column": idColumn, force: Boolean(force) };
  const line = roost("import", [encoding ? "-" : file], options);
  return encoding ? `iconv -f ${encoding} -t UTF-8 < ${shellWord(file)} | ${line}` : line;
}

export function importEditor(): EditorProps {
  /** The columns that the last dry run found. */
  let columns: string[] = [];
  return {
    submit: "Import",
    intro:
      "A line creates or updates the device with its id, unless its importMode says otherwise. Fields that it omits keep their values.",
    initial: { mergeTags: "on", idColumn: "" },
    inputs: ({ idColumn }) => [
      {
        name: "file",
        label: "File",
        type: "file",
        required: true,
        hint: 'CSV with a header such as id,site,tags.room.floor, or JSON lines such as {"id": "pump-1", "tags": {"site": "north"}}',
      },
      { name: "encoding", label: "Encoding", choices: ENCODINGS, half: true },
      (columns.length > 0 || Boolean(idColumn)) && {
        name: "idColumn",
        label: "Id column",
        choices: { "": "id or deviceId", ...Object.fromEntries(columns.map((name) => [name, name])) },
        half: true,
      },
      { name: "mergeTags", label: "Merge tags", type: "checkbox", hint: "Keeps the tags that a line does not name" },
      { name: "force", label: FORCE_LABEL, type: "checkbox", hint: "With an old file, this undoes revocations" },
    ],
    command,
    dryRun: async (values, files) => {
      const file = await read(values, files);
      const { succeeded, reports, warnings } = await upload(file, values, true);
      columns = await columnsOf(file);
      return preview(succeeded, reports, warnings);
    },
    run: async (values, files) =>
      show("Result of the import", report(await upload(await read(values, files), values, false))),
  };
}
