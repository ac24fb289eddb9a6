import type { VNode } from "preact";
import { milliseconds } from "../../core/format";
import { type Failure, send } from "../../core/http";
import { now } from "../../core/session";
import { roost } from "../../core/shell";
import { createStore } from "../../core/store";
import type { Fields } from "../../parts/controls";
import { Editor } from "../../parts/editor";
import { Card, Empty } from "../../parts/layout";
import { Table } from "../../parts/table";
import { at, badge, code } from "../../parts/values";
import type { DirectMethodResponse } from "../../schemas";
import type { Subject } from "./subject";

interface Call {
  path: string;
  time: number;
  name: string;
  took: number;
  /** The device's own; absent if it did not answer. */
  status?: number;
  answer: string;
}

const KEPT_CALLS = 50;

/** The calls of this tab, the newest first. */
const calls = createStore<Call[]>([]);

export function Methods({ id, module, path }: Subject): VNode {
  const invoke = async ({ name = "", payload = "", timeout }: Fields): Promise<void> => {
    const given = payload.trim() || "null";
    // Payload and answer stay text, so that their numbers keep all digits.
    const body = `{"methodName":${JSON.stringify(name.trim())},"responseTimeoutInSeconds":${JSON.stringify(timeout)},"payload":${given}}`;
    const time = now();
    const result = await send(`/api/twins/${path}/methods`, { body }).then(
      async (response) => {
        const text = await response.text();
        const { status }: DirectMethodResponse = JSON.parse(text);
        return { status, answer: text.replace(/^\{"status":-?\d+,"payload":(.*)\}$/s, "$1") };
      },
      (error: Failure) => {
        if (error.status === 400 || error.status === 401) throw error;
        return { answer: error.message };
      },
    );
    calls.set([{ path, time, name, took: now() - time, ...result }, ...calls.value].slice(0, KEPT_CALLS));
  };
  return (
    <div class="split reverse">
      <Card title="Call a method">
        <Editor
          submit="Call"
          initial={{ timeout: "30" }}
          inputs={[
            { name: "name", label: "Name", placeholder: "reboot", required: true, refusal: /methodName/i },
            { name: "payload", label: "Payload", type: "json", placeholder: '{"delay": 5}' },
            { name: "timeout", label: "Timeout in seconds", type: "number", required: true, refusal: /timeout/i },
          ]}
          command={({ name, payload, timeout }) =>
            roost("method invoke", [id, name?.trim()], {
              module,
              payload: payload?.trim(),
              "response-timeout": `${timeout}s`,
            })
          }
          run={invoke}
        />
      </Card>
      <Card title="Answers" note="Since this tab was opened">
        <Table
          label="Answers"
          stacked
          rows={{ data: calls.use().filter((call) => call.path === path) }}
          empty={<Empty title="No calls yet">A device answers only while it is connected.</Empty>}
          columns={[
            ["Time", (call) => at(call.time), "minor"],
            ["Method", (call) => call.name],
            ["Status", ({ status }) => badge(`${status ?? "no answer"}`, (status ?? 400) < 400 ? "good" : "bad")],
            ["Answer", (call) => code(call.answer), "wide"],
            ["Took", (call) => milliseconds(call.took), "number minor"],
          ]}
        />
      </Card>
    </div>
  );
}
