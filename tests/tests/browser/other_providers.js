// Sign-ins at a provider that behaves like Keycloak, Okta and others, or is set up wrongly. The tests run in order.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const { after, afterEach, before, test } = require("node:test");
const rhea = require("rhea");
const { Commands } = require("./commands");
const { Hub, TIMEOUT_MS, until } = require("./hub");
const { AUDIENCE, IdentityProvider } = require("./provider");
const { Visitor } = require("./visitor");

const [binary, folder] = process.argv.slice(2);
const HOST = "127.0.84.61";
const START = "/ui/oidc/roost.local/staff";
const STAFF = ["--issuer", "staff"];

let hub, commands, provider;

before(async () => {
  fs.rmSync(folder, { recursive: true, force: true });
  hub = await Hub.start(binary, folder, HOST);
  commands = new Commands(hub);
  provider = await IdentityProvider.start(folder, "127.0.84.70", [`${hub.url}${START}/callback`]);
  await setIssuer();
  await commands.asOwner("role", "grant", "reader", ...STAFF, "--group", "support");
});

afterEach(() => {
  provider.quirks = {};
});

after(async () => {
  provider?.stop();
  await hub?.stop();
});

function setIssuer(audience = AUDIENCE, ...options) {
  const settings = ["--url", provider.url, "--audience", audience, "--client-id", "roost", "--issuer-ca", provider.ca];
  return commands.asOwner("issuer", "set", "staff", ...settings, ...options);
}

const set = (changes) => (claims) => Object.assign(claims, changes);
const changeUser = (action, subject) => commands.asOwner("user", action, ...STAFF, "--subject", subject);

async function visit(url) {
  const visitor = await Visitor.create(hub.url);
  return Object.assign(visitor, { page: await visitor.open(url) });
}

async function signIn(user) {
  const visitor = await visit(START);
  await visitor.enterName(visitor.page, user);
  return visitor;
}

const rolesOf = async (user) => (await signIn(user)).roles();

const login = (user) =>
  commands.login(async (link) => {
    const visitor = await visit(link);
    const confirmation = await visitor.submit(visitor.page);
    await visitor.enterName(await visitor.submit(confirmation), user);
  });

/** Returns a back end's token with these claims. */
function tokenWith(claims) {
  provider.quirks = { accessToken: set(claims) };
  return provider.backEndToken();
}

test("a grant or block of either subject, and the groups of both tokens, count in both kinds of sign-in", async () => {
  provider.quirks = {
    accessToken: set({ sub: "lin@example.com", groups: ["support"] }),
    idToken: set({ groups: ["streams"] }),
  };
  await commands.asOwner("role", "grant", "consumer", ...STAFF, "--group", "streams");
  await commands.asOwner("role", "grant", "tunnel-user", ...STAFF, "--subject", "lin");
  await commands.asOwner("role", "grant", "twin-contributor", ...STAFF, "--subject", "lin@example.com");
  const roles = ["consumer", "reader", "tunnel-user", "twin-contributor"];
  await login("lin");
  const caller = JSON.parse(await hub.roost("whoami", "--json"));
  assert.deepEqual([caller.subject, caller.roles.sort()], ["lin@example.com", roles]);
  const visitor = await signIn("lin");
  assert.deepEqual(await visitor.roles(), roles);
  for (const subject of ["lin", "lin@example.com"]) {
    assert.doesNotMatch(await changeUser("block", subject), /warning/);
    assert.equal((await visitor.open("/ui/api/devices")).status(), 401, subject);
    await assert.rejects(hub.roost("whoami"), /not accepted/);
    await commands.refusalOf(provider.lastTokens.access_token);
    await changeUser("unblock", subject);
    await hub.roost("whoami");
  }
});

test("another user's ID token adds nothing to an access token", async () => {
  const { id_token } = provider.lastTokens;
  const headers = { authorization: `Bearer ${await provider.backEndToken("shipping")}`, "roost-id-token": id_token };
  const caller = await hub.call("GET", "/admin/whoami", undefined, headers);
  assert.deepEqual([caller.subject, caller.roles], ["shipping", []]);
});

test("a name never stands for a subject, and the commands say which subject has it", async () => {
  const token = await tokenWith({ sub: "36c0bff2", preferred_username: "mary", groups: ["support"] });
  await hub.roost("whoami", "--token", token);
  await until("the known user", async () => /36c0bff2 +mary, billing/.test(await commands.asOwner("user", "list")));
  assert.match(await changeUser("block", "mary"), /blocked mary.*warning.*--subject 36c0bff2/s);
  assert.match(await commands.asOwner("role", "grant", "owner", ...STAFF, "--subject", "billing"), /--subject 36c0bff2/);
  assert.match(await commands.testToken(token), /roles +reader\n.*use --subject "36c0bff2"/s);
  assert.match(await changeUser("block", "newcomer"), /blocked newcomer.*knows no user/s);
  await commands.refusalOf(await tokenWith({ sub: "newcomer" }));
  await commands.asOwner("role", "revoke", "owner", ...STAFF, "--subject", "billing");
});

test("`roost login` uses PKCE, reads old responses, asks for offline access, and outlasts an outage", async () => {
  await setIssuer(AUDIENCE, "--scope", "openid offline_access profile");
  provider.quirks = { demandsPkce: true, hasOldDeviceResponse: true };
  assert.match(await login("ada"), /signed in/);
  assert.equal(provider.lastRequest.scope, "openid offline_access profile");
  commands.expireLogin();
  provider.quirks = { tokenStatus: 503 };
  await assert.rejects(hub.roost("whoami"), /is unreachable.*try again when it is back/);
  provider.quirks = {};
  await hub.roost("whoami");
  commands.expireLogin();
  fs.writeFileSync(commands.loginFile, fs.readFileSync(commands.loginFile, "utf8").replace('"refresh_token":"', "$&x"));
  await assert.rejects(hub.roost("whoami"), /invalid_grant.*run `roost login` again/);
});

test("the dashboard asks for the audience unless the provider refuses it, and never for offline access", async () => {
  provider.quirks = { demandsAudience: true, refusesOfflineAccess: true, idToken: set({ groups: [] }) };
  assert.deepEqual(await rolesOf("ada"), ["reader"]);
  assert.equal(provider.lastRequest.scope, "openid profile");
  provider.quirks = { refusesAudience: true };
  assert.deepEqual(await rolesOf("ada"), ["reader"]);
});

test("the first of two tabs can finish its sign-in, and another browser cannot", async () => {
  const visitor = await visit(START);
  const { state } = provider.lastRequest;
  await visitor.open(START);
  await (await visit(`${START}/callback?code=a&state=${state}`)).sees(/was not started in this browser/);
  await visitor.enterName(visitor.page, "ada");
  assert.deepEqual(await visitor.roles(), ["reader"]);
});

test("an expired login page starts the sign-in again, but only once", async () => {
  provider.quirks = { expiredLoginPages: 1 };
  assert.deepEqual(await rolesOf("ada"), ["reader"]);
  provider.quirks = { expiredLoginPages: 3 };
  await (await visit(START)).sees(/login page has expired: try again/);
  assert.equal(provider.quirks.expiredLoginPages, 1);
});

test("a missing audience is named by `roost login`, the dashboard and the test, but not by the API", async (context) => {
  const cause = new RegExp(`another audience: "account", not "${AUDIENCE}".*--audience`);
  provider.quirks = { accessToken: set({ aud: "account" }), idToken: set({ groups: ["support"] }) };
  assert.deepEqual(await rolesOf("ada"), ["reader"]);
  delete provider.quirks.idToken;
  await (await signIn("guest")).sees(cause);
  await assert.rejects(login("ada"), cause);
  const token = await tokenWith({ aud: "account", groups: ["/support"] });
  await assert.rejects(commands.testToken(token), new RegExp(`--group "/support".*${cause.source}`, "s"));
  assert.match(await commands.refusalOf(token), /;the credentials were not accepted"/);

  const options = { host: HOST, hostname: HOST, port: 5671, transport: "tls", ca: hub.ca, reconnect: false };
  const connection = rhea.create_container().connect({ ...options, servername: "" });
  context.after(() => connection.close());
  const responses = connection.open_receiver("$cbs");
  const properties = { operation: "put-token", type: "jwt", name: HOST };
  connection.open_sender("$cbs").send({ message_id: "1", body: token, application_properties: properties });
  const [{ message }] = await once(responses, "message", { signal: AbortSignal.timeout(TIMEOUT_MS) });
  assert.match(message.application_properties["status-description"], /^\w+: the credentials were not accepted$/);
});

test("groups match exactly, and a user without a role is shown the token's groups", async () => {
  provider.quirks = { accessToken: set({ groups: ["/support"] }), idToken: set({ groups: [] }) };
  await (await signIn("ada")).sees(/\(Ada Lovelace\) has no role.*--group "\/support"/);
  assert.match(await login("ada"), /no role.*claim groups has "\/support"/s);
  for (const [claims, advice] of [
    [{ groups: ["support/nights"] }, /--group "support\/nights"/],
    [{ realm_access: { roles: ["support"] } }, /--groups-claim "realm_access.roles"/],
    [{}, /no groups in the claim groups/],
  ]) {
    await assert.rejects(commands.testToken(await tokenWith(claims)), advice);
  }
  assert.match(await commands.testToken(await tokenWith({ groups: { support: { 7: "org" } } })), /roles +reader/);
});

test("300 groups fit in a token, and a user with more learns the size and the limit", async () => {
  const groups = (count) => ["support", ...Array.from({ length: count }, (_, index) => `${index}`.padStart(42, "g"))];
  await hub.roost("device", "list", "--token", await tokenWith({ groups: groups(300) }));
  const cause = /the token has \d+ bytes, and the limit is 32768/;
  const token = await tokenWith({ groups: groups(600) });
  await commands.refusalOf(token);
  await assert.rejects(commands.testToken(token), cause);
  await assert.rejects(login("guest"), cause);
  await (await signIn("guest")).sees(cause);
});

test("the dashboard names a missing client secret and an unsupported algorithm", async () => {
  provider.quirks = { demandsSecret: true };
  await (await signIn("ada")).sees(/--client-secret/);
  provider.quirks = { algorithm: "RS512" };
  await (await signIn("ada")).sees(/algorithm is "RS512"/);
});

test("ID tokens, and an audience that equals the client id, need the issuer's permission", async () => {
  const token = await tokenWith({ typ: "ID", groups: ["support"] });
  await commands.refusalOf(token);
  await assert.rejects(commands.testToken(token), /is an ID token.*--allow-id-tokens/);
  assert.match(await setIssuer(AUDIENCE, "--allow-id-tokens"), /warning: ID tokens/);
  await hub.roost("device", "list", "--token", token);
  await assert.rejects(setIssuer("roost"), /--allow-id-tokens/);
  await setIssuer("roost", "--allow-id-tokens");
  provider.quirks = { accessToken: set({ aud: "roost" }) };
  assert.match(await login("ada"), /roles +reader/);
});

test("the users of a deleted issuer are forgotten", async () => {
  await commands.asOwner("issuer", "delete", "staff", "--yes");
  await setIssuer();
  assert.deepEqual(await hub.call("GET", "/admin/users"), []);
});
