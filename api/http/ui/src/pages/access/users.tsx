// Single sign-on: issuers, the roles of their users and groups, and blocked users.
import type { VNode } from "preact";
import { choicesOf, toList } from "../../core/fields";
import { plural } from "../../core/format";
import { api, type Failure, ONLY_NEW, readForEdit } from "../../core/http";
import { useApi } from "../../core/load";
import { encode, withParams } from "../../core/location";
import { session } from "../../core/session";
import { roost } from "../../core/shell";
import type { Fields } from "../../parts/controls";
import { confirmButton, type EditorProps, editorButton, FieldError, type Inputs } from "../../parts/editor";
import type { Input } from "../../parts/input";
import { Card, type Content, Empty, Facts } from "../../parts/layout";
import { notify, remove } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { badge, code, soft } from "../../parts/values";
import { Warnings } from "../../parts/warnings";
import type { BlockedUser, Issuer, KnownUser, LimitedGrantResult, Policy, RoleGrant } from "../../schemas";

const REFRESH_MS = 15_000;
const GRANTS = "/admin/roles";
const BLOCKS = "/admin/blocked-users";

/** The roles, as docs/operations/roles.md describes them. */
const ROLES = {
  reader: "reader: sees devices, twins, events and jobs",
  consumer: "consumer: reads events and files",
  "twin-contributor": "twin-contributor: also changes twins",
  "registry-contributor": "registry-contributor: manages devices and their keys",
  contributor: "contributor: runs the fleet",
  "tunnel-user": "tunnel-user: opens tunnels",
  owner: "owner: may do everything in the hub",
};

const issuerRoute = (name = ""): string => `/admin/issuers/${encode(name)}`;

const issuerInputs = (stored?: Issuer): Inputs => [
  { name: "name", label: "Name", required: true, half: true, disabled: Boolean(stored), refusal: /exists/ },
  { name: "audience", label: "Audience", required: true, half: true, hint: "The aud claim of access tokens." },
  {
    name: "url",
    label: "URL",
    required: true,
    placeholder: "https://id.example.com",
    hint: "The iss claim of tokens.",
  },
  { name: "clientId", label: "Client id", half: true, hint: "Needed for people to sign in." },
  {
    name: "clientSecret",
    label: "Client secret",
    type: "password",
    half: true,
    hint: stored?.hasClientSecret && "Kept unless you change it, the URL or the client id.",
  },
  { name: "scope", label: "Scopes", half: true, advanced: true, placeholder: "openid profile" },
  { name: "groupsClaim", label: "Groups claim", half: true, advanced: true, placeholder: "groups" },
  {
    name: "ca",
    label: "CA of the provider's server",
    type: "file",
    advanced: true,
    hint: stored?.caCertificate && "The stored one is kept unless you choose a file. The command needs it again.",
    refusal: /certificate/i,
  },
  { name: "allowIdTokens", label: "Accept ID tokens as access tokens", type: "checkbox", advanced: true },
];

const issuerEditor = (stored?: Issuer, headers: Fields = ONLY_NEW): EditorProps => ({
  submit: stored ? "Save" : "Create",
  done: "The issuer is saved",
  intro: stored && "A new audience, client id or groups claim ends the sessions of its users.",
  initial: {
    name: stored?.name,
    url: stored?.url,
    audience: stored?.audience,
    clientId: stored?.clientId ?? undefined,
    scope: stored?.scope,
    groupsClaim: stored?.groupsClaim,
    allowIdTokens: stored?.allowIdTokens ? "on" : "",
  },
  inputs: issuerInputs(stored),
  command: (values) =>
    roost("issuer set", [values.name], {
      url: values.url,
      audience: values.audience,
      "client-id": values.clientId,
      "client-secret": values.clientSecret,
      scope: values.clientId && values.scope,
      "groups-claim": values.groupsClaim,
      "issuer-ca": values.ca,
      "allow-id-tokens": Boolean(values.allowIdTokens),
    }),
  async run({ name = "", ca: _, allowIdTokens, ...texts }, files) {
    const body = {
      ...Object.fromEntries(Object.entries(texts).filter(([, text]) => text)),
      caCertificate: (await files.ca?.text()) ?? stored?.caCertificate,
      allowIdTokens: Boolean(allowIdTokens),
    };
    return api(issuerRoute(name), { method: "PUT", headers, body }).catch((failure: Failure) => {
      throw failure.status === 412 && !stored ? new FieldError("name", `An issuer named ${name} exists already`) : failure;
    });
  },
});

const issuerButtons = ({ name }: Issuer): Content => [
  editorButton("Edit", `Edit ${name}`, async () => issuerEditor(...(await readForEdit<Issuer>(issuerRoute(name))))),
  confirmButton(
    "Delete",
    name,
    "This also deletes its grants and blocks, and ends the sessions of its users.",
    roost("issuer delete", [name]),
    () => remove(issuerRoute(name)),
  ),
];

const issuerDetails = (issuer: Issuer): VNode => (
  <div class="endpoint stack">
    <Warnings warnings={issuer.warnings} />
    <Facts
      facts={{
        "Redirect URI":
          issuer.clientId && code(`${location.origin}/ui/oidc/${session.value?.hub?.name}/${issuer.name}/callback`),
        Scopes: issuer.scope,
        "Groups claim": issuer.groupsClaim,
        "Signing keys": issuer.keyIds.join(", "),
      }}
    />
  </div>
);

const findUser = (users: KnownUser[], issuer?: string, subject?: string | null): KnownUser | undefined =>
  users.find((user) => user.issuer === issuer && (user.subject === subject || user.idTokenSubject === subject));

const describeUser = ({ issuer, subject }: RoleGrant | BlockedUser, users: KnownUser[]): Content => [
  code(subject),
  " ",
  soft(findUser(users, issuer, subject)?.names.join(", ")),
];

/** Only the `sub` claim is matched, so a name in its place would silently have no effect. */
const subjectWarnings = (users: KnownUser[], issuer?: string, subject?: string): { warnings: string[] } => ({
  warnings:
    subject && !findUser(users, issuer, subject)
      ? [`Nobody with the subject ${subject} has signed in yet. Only the sub claim is matched, never a name`]
      : [],
});

const issuerInput = (issuers: Issuer[]): Input => ({
  name: "issuer",
  label: "Issuer",
  half: true,
  choices: choicesOf(issuers.map(({ name }) => name)),
});

const subjectInput = (users: KnownUser[]): Input => ({
  name: "subject",
  label: "Subject",
  required: true,
  hint: "The sub claim of the user's tokens.",
  suggestions: users.map((user) => user.subject),
});

export const scopeOf = ({ customers }: RoleGrant | Policy): Content =>
  customers ? [badge("only customers", "info"), " ", customers.join(", ")] : badge("whole hub", "warn");

/** It is required, because a request or a command without customers concerns the whole hub. */
const CUSTOMERS: Input = { name: "customers", label: "Customers", type: "lines", required: true };

const customersIn = ({ customers }: Fields): string[] | undefined =>
  customers === undefined ? undefined : toList(customers, "\n");

const grantEditor = (issuers: Issuer[], users: KnownUser[]): EditorProps => ({
  submit: "Grant",
  warnings: ({ scope }) => (scope ? [] : ["This role will apply to the whole hub, and so to every customer's devices"]),
  inputs: ({ holder, scope }) => [
    { name: "role", label: "Role", choices: ROLES },
    { name: "scope", label: "Applies to", choices: { "": "The whole hub", limited: "Only the devices of some customers" } },
    Boolean(scope) && {
      ...CUSTOMERS,
      hint: "Values of tags.customer, one a line. The role must be reader, twin-contributor or contributor.",
    },
    issuerInput(issuers),
    { name: "holder", label: "To", half: true, choices: { "": "A group", user: "One user" } },
    holder
      ? subjectInput(users)
      : { name: "group", label: "Group", required: true, hint: "A value of the groups claim." },
  ],
  command: ({ role, issuer, group, subject, ...values }) =>
    roost("role grant", [role], { issuer, group, subject, customer: customersIn(values) }),
  async run({ role, issuer, group, subject, ...values }) {
    const body = { role, issuer, group, subject, customers: customersIn(values) };
    const limited = await api<LimitedGrantResult | undefined>(GRANTS, { body });
    const devices = limited?.devices == null ? "the customers' devices" : plural(limited.devices, "device");
    notify(`The role is granted for ${limited ? devices : "the whole hub"}`);
    return { warnings: [...(limited?.warnings ?? []), ...subjectWarnings(users, issuer, subject).warnings] };
  },
});

function revokeButton({ role, issuer, group, subject, customers }: RoleGrant): VNode {
  const holder = (values: Fields) => ({ issuer, group, subject, customer: customersIn(values) });
  const editor: EditorProps = {
    submit: "Revoke",
    look: "destroy",
    intro: [
      !customers && "This revokes the role for the whole hub, and for any customers too. ",
      "Streams and tunnels that depend on this grant are closed. If it is your own, you lose its pages at once.",
    ],
    initial: { customers: customers?.join("\n") },
    inputs: customers ? [{ ...CUSTOMERS, hint: "The role is revoked for these, and kept for those that you remove." }] : [],
    command: (values) => roost("role revoke", [role], holder(values)),
    run: (values) => remove(withParams(GRANTS, { role, ...holder(values) })),
  };
  return editorButton("Revoke", `Revoke ${role} from ${group ?? subject}?`, () => editor, "danger");
}

const blockEditor = (issuers: Issuer[], users: KnownUser[]): EditorProps => ({
  submit: "Block",
  look: "destroy",
  done: "The user is blocked",
  intro: "The user is refused regardless of roles, and their sessions end.",
  inputs: [issuerInput(issuers), subjectInput(users)],
  command: ({ issuer, subject }) => roost("user block", [], { issuer, subject }),
  async run({ issuer, subject }) {
    await api(BLOCKS, { body: { issuer, subject } });
    return subjectWarnings(users, issuer, subject);
  },
});

const unblockButton = ({ issuer, subject }: BlockedUser): VNode =>
  editorButton("Unblock", `Unblock ${subject}?`, () => ({
    submit: "Unblock",
    command: () => roost("user unblock", [], { issuer, subject }),
    run: () => remove(withParams(BLOCKS, { issuer, subject })),
  }));

function Holders({ issuers }: { issuers: Issuer[] }): VNode {
  const users = useApi<KnownUser[]>("/admin/users", REFRESH_MS).data ?? [];
  return (
    <>
      <Card
        title="Roles of users and groups"
        note="Roles add up"
        actions={editorButton("Grant role", "Grant a role", () => grantEditor(issuers, users))}
      >
        <Table
          label="Role grants"
          stacked
          rows={useApi<RoleGrant[]>(GRANTS, REFRESH_MS)}
          empty={<Empty title="No grants yet">An issuer's users can do nothing until they have a role.</Empty>}
          columns={[
            ["Role", (row) => <b>{row.role}</b>],
            ["Applies to", scopeOf, "wrap"],
            ["Issuer", (row) => row.issuer],
            [
              "Granted to",
              (row) => (row.group ? ["group ", code(row.group)] : ["user ", describeUser(row, users)]),
              "wide",
            ],
            ["Actions", revokeButton, "actions"],
          ]}
        />
      </Card>
      <Card
        title="Blocked users"
        actions={editorButton("Block user", "Block a user", () => blockEditor(issuers, users))}
      >
        <Table
          label="Blocked users"
          stacked
          rows={useApi<BlockedUser[]>(BLOCKS, REFRESH_MS)}
          empty={<Empty title="Nobody is blocked" />}
          columns={[
            ["User", (row) => describeUser(row, users), "wide"],
            ["Issuer", (row) => row.issuer],
            ["Actions", unblockButton, "actions"],
          ]}
        />
      </Card>
    </>
  );
}

export function Users(): VNode {
  const issuers = useApi<Issuer[]>("/admin/issuers", REFRESH_MS);
  return (
    <>
      <Card
        title="Issuers"
        note="Identity providers for single sign-on"
        actions={editorButton("New issuer", "New issuer", issuerEditor)}
      >
        <Table
          label="Issuers"
          stacked
          rows={issuers}
          rowKey={(row) => row.name}
          detail={issuerDetails}
          empty={
            <Empty title="No issuers" command="roost policy create --help">
              To give a person or a group a role, add your OpenID Connect provider with New issuer. Grant role then appears
              here. Without a provider, create a policy with the role:
            </Empty>
          }
          columns={[
            ["Issuer", (row) => <b>{row.name}</b>],
            ["URL", (row) => row.url, "wrap"],
            ["Audience", (row) => soft(row.audience), "wrap"],
            ["Client id", (row) => soft(row.clientId), "wrap"],
            ["Actions", issuerButtons, "actions"],
          ]}
        />
      </Card>
      {issuers.data?.length ? <Holders issuers={issuers.data} /> : null}
    </>
  );
}
