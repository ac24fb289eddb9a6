// The form that tests an endpoint.
import { api, capitalize } from "../../core/http";
import { encode, withParams } from "../../core/location";
import { roost } from "../../core/shell";
import type { EditorProps } from "../../parts/editor";
import { Notice } from "../../parts/layout";
import type { EndpointTestResult } from "../../schemas";
import { ROUTING } from "./document";

const TONES = { passed: "good", warning: "warn", failed: "bad", skipped: "idle" } as const;

export const testEndpoint = (name: string, sends: boolean): Promise<EndpointTestResult> =>
  api(withParams(`${ROUTING}/endpoints/${encode(name)}/test`, { send: String(sends) }), { method: "POST" });

export const testEditor = (name: string): EditorProps => ({
  submit: "Test",
  intro: "Connects to the endpoint, and reports what would keep it from taking messages.",
  inputs: [{ name: "send", label: "Send a test message", type: "checkbox" }],
  command: ({ send }) => roost("endpoint test", [name], { send: Boolean(send) }),
  dryRun: async ({ send }) =>
    (await testEndpoint(name, Boolean(send))).checks.map(({ step, outcome, detail }, index) => (
      <Notice key={index} tone={TONES[outcome]} title={`${step === "tls" ? "TLS" : capitalize(step)}: ${outcome}`}>
        {capitalize(detail)}
      </Notice>
    )),
});
