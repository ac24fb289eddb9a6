// Adds to the form of a new rule who is notified of its alarms.
import { api, quote } from "../../core/http";
import { may } from "../../core/session";
import { roost } from "../../core/shell";
import type { Fields } from "../../parts/controls";
import type { EditorProps, Files } from "../../parts/editor";
import { notify } from "../../parts/overlay";
import type { AlarmRule, Routing } from "../../schemas";
import { changeRouting, endpointsOf, isSameName, ROUTING, removeEndpoint } from "../routes/document";
import { toDocument, toFlags } from "../routes/endpoint";
import { testEndpoint } from "../routes/endpoint-test";
import { KINDS, settingsOf } from "../routes/kinds";
import type { RuleEditor } from "./rule";

/** No endpoint has this name. */
const NEW_MAIL = "+";
const LONGEST_NAME = 64;
const MAIL = settingsOf("mail")
  .filter(({ name }) => ["url", "from", "to", "username", "password", "caCertificate"].includes(name))
  .map((setting) => (setting.name === "url" ? { ...setting, label: "Mail server" } : setting));

/** Returns `wanted`, with a number if one of `others` has that name. */
function freeName(wanted: string, others: { name: string }[] = []): string {
  for (let number = 1; ; number++) {
    const suffix = number > 1 ? `-${number}` : "";
    const name = wanted.slice(0, LONGEST_NAME - suffix.length) + suffix;
    if (!others.some((other) => isSameName(other.name, name))) return name;
  }
}

/** Sends a test mail, and returns a warning if that fails. */
async function sendTest(endpoint: string): Promise<string[]> {
  const cause = await testEndpoint(endpoint, true).then(
    ({ checks }) => checks.find(({ outcome }) => outcome === "failed")?.detail,
    (error: Error) => error.message,
  );
  if (!cause) notify("The rule is saved, and a test mail was sent");
  return cause ? [`The test mail failed: ${cause}. Edit the endpoint ${endpoint} under Routes.`] : [];
}

export async function withNotification(editor: RuleEditor): Promise<EditorProps> {
  const current = may("manage-hub") && (await api<Routing>(ROUTING).catch(() => undefined));
  if (!current) return editor;
  const existing = Object.entries(current.endpoints ?? {}).flatMap(([kind, all]) =>
    KINDS[kind]?.takesOnlyAlarms ? all.map(({ name }) => [name, `${name} (${KINDS[kind]?.label})`]) : [],
  );
  const hasRoutes = current.routes?.some(({ source }) => source === "DeviceAlarmEvents");
  const choices = {
    "": hasRoutes ? "Only as the routes for alarms say" : "Nobody",
    ...Object.fromEntries(existing),
    [NEW_MAIL]: "A new mail address",
  };
  const mail = freeName("mail", endpointsOf(current));
  const timeZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const routeOf = (values: Fields): { name: string; endpoint: string; condition: string } => ({
    name: freeName(editor.nameOf(values), current.routes),
    endpoint: values.notify === NEW_MAIL ? mail : (values.notify ?? ""),
    condition: `$body.rule = ${quote(editor.nameOf(values))}`,
  });
  const addRoute = async (values: Fields, files: Files): Promise<string[]> => {
    const { endpoint, ...route } = routeOf(values);
    const created = values.notify === NEW_MAIL && { name: mail, timeZone, ...(await toDocument(MAIL, values, files)) };
    const { warnings } = await changeRouting((routing) => {
      const { endpoints = {}, routes = [] } = routing;
      if (created) routing.endpoints = { ...endpoints, mail: [...(endpoints.mail ?? []), created] };
      routing.routes = [...routes, { ...route, source: "DeviceAlarmEvents", endpointNames: [endpoint] }];
    });
    return warnings;
  };
  const removeRoute = (values: Fields): Promise<unknown> =>
    changeRouting((routing) => {
      routing.routes = routing.routes?.filter(({ name }) => name !== routeOf(values).name);
      if (values.notify === NEW_MAIL) removeEndpoint(routing, mail);
    });
  return {
    ...editor,
    inputs: (values) => [
      ...(typeof editor.inputs === "function" ? editor.inputs(values) : (editor.inputs ?? [])),
      { name: "notify", label: "Notify", choices },
      ...(values.notify === NEW_MAIL ? MAIL : []),
      values.notify === NEW_MAIL && { name: "sendsTest", label: "Send a test mail", type: "checkbox", initial: "on" },
    ],
    command(values) {
      const { name, endpoint, condition } = routeOf(values);
      return [
        editor.command(values),
        endpoint === mail && roost("endpoint create", ["mail", mail], { ...toFlags(MAIL, values), "time-zone": timeZone }),
        endpoint && roost("route create", [name], { "endpoint-name": endpoint, condition }),
        values.sendsTest && roost("endpoint test", [mail], { send: true }),
      ]
        .filter(Boolean)
        .join("\n");
    },
    async run(values, files) {
      if (!values.notify) return editor.run?.(values, files);
      // The route comes first, because it gets only the alarms that are raised after it.
      const warnings = await addRoute(values, files);
      const saved = (await editor.run?.(values, files).catch(async (error) => {
        await removeRoute(values);
        throw error;
      })) as AlarmRule;
      return { warnings: [...(saved.warnings ?? []), ...warnings, ...(values.sendsTest ? await sendTest(mail) : [])] };
    },
  };
}
