import type { VNode } from "preact";
import { cell, isObject, plural, pretty, sum } from "../core/format";
import { saveFile } from "../core/download";
import { queryPage } from "../core/http";
import { usePages } from "../core/load";
import { linkWith, type Place, readPlace } from "../core/location";
import { Button, type Fields, Form } from "../parts/controls";
import { Card, type Content, Empty, Heading, Tabs } from "../parts/layout";
import { notify, notifyFailure } from "../parts/overlay";
import { type Column, Table } from "../parts/table";
import { device } from "../parts/values";

type Row = Record<string, unknown>;

const EXAMPLES: Record<string, string> = {
  "SELECT * FROM devices": "All twins",
  "SELECT connectionState, COUNT() AS devices FROM devices GROUP BY connectionState": "Count by state",
  "SELECT deviceId, lastActivityTime FROM devices WHERE connectionState = 'Disconnected' ORDER BY lastActivityTime DESC":
    "Recently off line",
  "SELECT * FROM devices.modules": "Modules",
};

/** The columns of whole twins; an opened row shows the rest. */
const TWIN_COLUMNS = ["deviceId", "moduleId", "connectionState", "status", "tags"];

/** Rows of an export at most; the browser holds them in memory. */
const EXPORT_ROWS = 100_000;

async function download(query: string): Promise<void> {
  const lines: string[] = [];
  let cursor: string | null | undefined = "";
  do {
    const { rows, next }: { rows: Row[]; next?: string | null } = await queryPage<Row>(query, cursor, 1000);
    lines.push(...rows.map((row) => `${JSON.stringify(row)}\n`));
    cursor = next;
  } while (cursor && lines.length < EXPORT_ROWS);
  saveFile("query.jsonl", lines);
  if (cursor) notify(`Exported the first ${plural(lines.length, "row")}. Use roost query for all`, "warn");
  else notify(`Exported ${plural(lines.length, "row")}`);
}

/** The query with the character marked that the hub's error names. */
function markedError(query: string, error?: Error): Content {
  const [, line = 0, column = 0] = error?.message.match(/line (\d+), column (\d+)/i)?.map(Number) ?? [];
  const position = line && sum(query.split("\n").slice(0, line - 1), (text) => [...text].length + 1) + column;
  const characters = [...query];
  return (
    position > 0 && (
      <pre class="inset">
        {characters.slice(0, position - 1).join("")}
        <mark>{characters[position - 1] ?? " "}</mark>
        {characters.slice(position).join("")}
      </pre>
    )
  );
}

function columnsOf(rows: Row[]): Column<Row>[] {
  const names = [...new Set(rows.flatMap(Object.keys))];
  const isTwin = isObject(rows[0]?.properties) && names.includes("deviceEtag");
  return (isTwin ? TWIN_COLUMNS.filter((name) => names.includes(name)) : names).map((name, index, all) => [
    name,
    (row) => (name === "deviceId" ? device(cell(row[name])) : cell(row[name])),
    index === all.length - 1 ? "clip" : "capped",
  ]);
}

function submitWithControlEnter(event: KeyboardEvent): void {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey))
    (event.target as HTMLTextAreaElement).form?.requestSubmit();
}

export function Queries({ params: { q = "" } }: Place): VNode {
  const rows = usePages(q || false, (cursor) => queryPage<Row>(q, cursor), 0);
  const run = async (fields: Fields): Promise<void> => {
    location.hash = linkWith({ q: fields.q?.trim() });
    // Before the form has everything read again, which would repeat the query before this one.
    readPlace();
  };
  const examples = <Tabs look="chips" choices={EXAMPLES} current={q} link={(example) => linkWith({ q: example })} />;
  const exporter = (
    <Button onClick={rows.data?.length ? () => download(q).catch(notifyFailure) : undefined}>Export JSON lines</Button>
  );
  return (
    <>
      <Heading title="Queries" note="Search the twins of all devices and modules. Ctrl+Enter runs the query." />
      <div class="card">
        <Form submit="Run" onSubmit={run} actions={<div class="grow">{examples}</div>}>
          <textarea
            key={q}
            name="q"
            rows={3}
            aria-label="Query"
            required
            defaultValue={q}
            placeholder="SELECT * FROM devices WHERE tags.site = 'north'"
            onKeyDown={submitWithControlEnter}
          />
        </Form>
      </div>
      {q && (
        <Card
          title="Result"
          note={
            rows.plan && `Found by ${decodeURIComponent(rows.plan).replace(/; looked-at=(\d+)/, " · $1 looked at")}`
          }
          actions={exporter}
        >
          <Table
            label="Result"
            rows={rows}
            columns={columnsOf(rows.data ?? [])}
            detail={(row) => <pre>{pretty(row)}</pre>}
            empty={<Empty title="No rows" />}
          />
          {markedError(q, rows.error)}
        </Card>
      )}
    </>
  );
}
