// The guide's recipe for Keycloak, and the mistakes that are easy to make with it. The tests run in order.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, afterEach, before, test } = require("node:test");
const { auditBothWidths, launch, openTab, shows } = require("../../tests/browser/browser");
const { Commands } = require("../../tests/browser/commands");
const { submit } = require("../../tests/browser/dialog");
const { Hub, until } = require("../../tests/browser/hub");
const { AUDIENCE, Keycloak, PASSWORD } = require("./keycloak");

const [binary, folder, HOST, home] = process.argv.slice(2);
/** Another site than the dashboard's, so that the cookies' `SameSite` matters. */
const KEYCLOAK_HOST = HOST.replace(/\d+$/, "200");
const STAFF = ["--issuer", "staff"];

let hub, commands, keycloak, browser, redirectUri;

before(async () => {
  hub = await Hub.start(binary, path.join(folder, "hub"), HOST);
  commands = new Commands(hub);
  redirectUri = `${hub.url}/ui/oidc/roost.local/staff/callback`;
  keycloak = await Keycloak.start(home, folder, KEYCLOAK_HOST, redirectUri);
  await keycloak.admin("PUT", "", { oauth2DevicePollingInterval: 1 });
  browser = await launch();
});

afterEach(() => Promise.all(browser.contexts().map((context) => context.close())));

after(async () => {
  await browser?.close();
  await keycloak?.stop();
  await hub?.stop();
});

function setIssuer(clientId, ...options) {
  const settings = ["--url", keycloak.url, "--audience", AUDIENCE, "--client-id", clientId, "--issuer-ca", keycloak.ca];
  return commands.asOwner("issuer", "set", "staff", ...settings, ...options);
}

/** Makes the issuer use a new client that differs from the recipe's by `change`. */
async function useClient(clientId, change, ...options) {
  await keycloak.addClient(clientId, redirectUri, change);
  await setIssuer(clientId, ...options);
}

const userTokens = (client_id, username) =>
  keycloak.tokens({ grant_type: "password", scope: "openid", client_id, username, password: PASSWORD });

async function enterPassword(tab, user) {
  await tab.locator("#username").fill(user);
  await tab.locator("#password").fill(PASSWORD);
  await tab.locator("#kc-login").click();
}

async function openLoginPage(existingTab) {
  const tab = existingTab ?? (await openTab(browser, { ignoreHTTPSErrors: true }));
  await tab.goto(hub.url);
  await tab.getByRole("link", { name: "Sign in with staff" }).click();
  await tab.locator("#username").waitFor();
  return tab;
}

async function signIn(user) {
  const tab = await openLoginPage();
  await enterPassword(tab, user);
  return tab;
}

const isSignedIn = (tab) => tab.getByRole("button", { name: "Sign out" }).waitFor();

async function openGrantForm() {
  const owner = await openTab(browser);
  await owner.goto(await commands.asOwner("dashboard"));
  await owner.getByRole("link", { name: "Access", exact: true }).click();
  await owner.push("Grant role");
  return owner;
}

const login = (user) =>
  commands.login(async (link) => {
    const tab = await openTab(browser, { ignoreHTTPSErrors: true });
    await tab.goto(link);
    await enterPassword(tab, user);
    await tab.push("Yes");
  });

test("the guide's realm gives a group its role in the dashboard and in a terminal", async () => {
  await setIssuer("roost");
  await commands.asOwner("role", "grant", "reader", ...STAFF, "--group", "/support");
  const tab = await signIn("ada");
  await isSignedIn(tab);
  await tab.sees("Ada Lovelace");
  assert.match(await login("ada"), /signed in.*Ada Lovelace.*\/support.*reader/s);
  commands.expireLogin();
  await hub.roost("device", "list");
  await assert.rejects(hub.roost("device", "create", "lamp"), /role registry-contributor/);
});

test("a role that is granted on the page Access lets a user work, until it is revoked there", async () => {
  await keycloak.addUser("edith", ["/fitters"]);
  await (await signIn("edith")).sees("has no role");

  const owner = await openGrantForm();
  await submit(owner, "Grant", { Role: "registry-contributor", Issuer: "staff", Group: "/fitters" });

  const tab = await signIn("edith");
  await tab.getByRole("link", { name: "Devices", exact: true }).click();
  await tab.push("Add device");
  await submit(tab, "Add", { "Device id": "boiler" });
  assert.equal((await hub.call("GET", "/devices/boiler")).status, "enabled");
  assert.equal(await tab.getByRole("link", { name: "Access", exact: true }).count(), 0);
  assert.match(await login("edith"), /roles +registry-contributor/);
  await hub.roost("device", "create", "burner");

  await owner.push("Revoke", owner.row("/fitters"));
  await submit(owner, "Revoke");
  await assert.rejects(hub.roost("device", "create", "chimney"), /role/);
  await (await signIn("edith")).sees("has no role");
  // The next test continues with this login.
  await login("ada");
});

test("a grant that is limited on the page Access gives a user the customer's dashboard", async () => {
  await keycloak.addUser("wile", ["/acme"]);
  for (const [id, customer] of Object.entries({ anvil: "acme", reactor: "globex" })) {
    await hub.register(id);
    await hub.call("PATCH", `/twins/${id}`, { tags: { customer } });
  }
  const owner = await openGrantForm();
  await submit(owner, "Grant", { Role: "twin-contributor", "Applies to": "limited", Customers: "acme", Group: "/acme" });
  await owner.sees("The role is granted for 1 device");

  const tab = await signIn("wile");
  await shows(tab.locator("header .customers"), ["acme"]);
  await shows(tab.locator("h1"), ["Fleet values"]);
  await shows(tab.locator("aside nav a"), ["Devices", "Fleet values", "Reports", "Alarms"]);
  await shows(tab.locator("tbody .id"), ["anvil"]);
  await tab.getByRole("link", { name: "anvil" }).click();
  await shows(tab.locator(".tabs a"), ["Summary", "Telemetry", "Alarms", "Twin"]);
  await auditBothWidths(tab, "a customer's device");
});

test("a block of a user name warns and names the subject, whose block ends both sign-ins", async () => {
  const subject = await keycloak.subjectOf("ada");
  const tab = await signIn("ada");
  await isSignedIn(tab);
  assert.match(await commands.asOwner("user", "block", ...STAFF, "--subject", "ada"), new RegExp(`--subject ${subject}`));
  assert.match(await hub.roost("whoami"), /Ada Lovelace/);
  await commands.asOwner("user", "unblock", ...STAFF, "--subject", "ada");
  assert.doesNotMatch(await commands.asOwner("user", "block", ...STAFF, "--subject", subject), /warning/);
  await assert.rejects(hub.roost("whoami"), /credentials were not accepted/);
  await tab.reload();
  await tab.sees("Sign in with staff");
  await commands.asOwner("user", "unblock", ...STAFF, "--subject", subject);
});

test("a service account gets a role by its subject, which the hub finds by its client id", async () => {
  const { access_token } = await keycloak.tokens({ grant_type: "client_credentials", client_id: "billing", client_secret: PASSWORD });
  const subject = await keycloak.subjectOf("service-account-billing");
  assert.match(await hub.roost("whoami", "--token", access_token), new RegExp(subject));
  await until("the known user", async () => (await commands.asOwner("user", "list")).includes(subject));
  const grant = (name) => commands.asOwner("role", "grant", "contributor", ...STAFF, "--subject", name);
  assert.match(await grant("billing"), new RegExp(`--subject ${subject}`));
  await assert.rejects(commands.testToken(access_token), new RegExp(`use --subject "${subject}"`));
  await grant(subject);
  await hub.roost("device", "create", "lamp", "--token", access_token);
});

test("either of two tabs can finish its sign-in", async () => {
  const first = await openLoginPage();
  const second = await openLoginPage(await first.context().newPage());
  await second.close();
  await enterPassword(first, "ada");
  await isSignedIn(first);
});

test("a login page that has timed out starts the sign-in again", async (context) => {
  const lifespans = (seconds) => ({
    accessCodeLifespanLogin: seconds,
    accessCodeLifespanUserAction: seconds,
    accessCodeLifespan: seconds,
  });
  context.after(() => keycloak.admin("PUT", "", lifespans(1800)));
  await keycloak.admin("PUT", "", lifespans(10));
  const tab = await openTab(browser, { ignoreHTTPSErrors: true });
  // This script would leave the page as soon as the user logs in elsewhere.
  await tab.route("**/authChecker.js", (route) => route.abort());
  await openLoginPage(tab);
  const expiry = Date.now() + 11_000;
  await until("the end of Keycloak's timeout", () => Date.now() > expiry);
  await keycloak.admin("PUT", "", lifespans(1800));
  const other = await tab.context().newPage();
  await other.goto(`${keycloak.url}/account`);
  await enterPassword(other, "ada");
  await other.waitForURL(/\/account/);
  const refused = tab.waitForRequest(/authentication_expired/);
  await enterPassword(tab, "ada");
  await refused;
  await isSignedIn(tab);
});

test("only `roost login` asks for offline access", async () => {
  await keycloak.addUser("grace", ["/support"]);
  await setIssuer("roost", "--scope", "openid profile offline_access");
  await isSignedIn(await signIn("grace"));
  await isSignedIn(await signIn("ada"));
  const [{ id }] = await keycloak.admin("GET", "/clients?clientId=roost");
  const offlineSessions = async () => (await keycloak.admin("GET", `/clients/${id}/offline-session-count`)).count;
  assert.equal(await offlineSessions(), 0);
  await login("ada");
  assert.equal(await offlineSessions(), 1);
});

test("a missing audience is named by `roost login`, the dashboard and the test, but not by the API", async () => {
  await useClient("defaults", (client) => Object.assign(client, { protocolMappers: [] }), "--groups-claim", "realm_access.roles");
  const cause = new RegExp(`another audience: "account", not "${AUDIENCE}".*Audience mapper`);
  await assert.rejects(login("ada"), cause);
  await (await signIn("ada")).sees(cause);
  const { access_token } = await userTokens("defaults", "ada");
  await assert.rejects(commands.testToken(access_token), cause);
  assert.match(await commands.refusalOf(access_token), /;the credentials were not accepted"/);
});

test("a group with a path, a subgroup and another claim match nothing, and each is named", async () => {
  await useClient("without-pkce", (client) => delete client.attributes["pkce.code.challenge.method"]);
  const [support] = await keycloak.admin("GET", "/groups?search=support");
  await keycloak.admin("POST", `/groups/${support.id}/children`, { name: "nights" });
  await keycloak.addUser("mary", ["/support/nights"]);
  await keycloak.addUser("joan", ["/sales"]);
  await commands.asOwner("role", "grant", "reader", ...STAFF, "--group", "sales");
  await (await signIn("joan")).sees(/\(joan Test\) has no role.*--group "\/sales"/);
  assert.match(await login("joan"), /no role.*claim groups has "\/sales"/s);
  const testUser = async (user) => commands.testToken((await userTokens("without-pkce", user)).access_token);
  await assert.rejects(testUser("joan"), /--group "\/sales"/);
  await assert.rejects(testUser("mary"), /--group "\/support\/nights"/);
  await setIssuer("without-pkce", "--groups-claim", "realm_access.roles");
  await assert.rejects(testUser("ada"), /--groups-claim "groups"/);
});

test("groups that are only in the ID token count in the dashboard and in a terminal", async () => {
  await useClient("id-groups", (_, { groups }) => Object.assign(groups, { "access.token.claim": "false", "id.token.claim": "true" }));
  await isSignedIn(await signIn("ada"));
  assert.match(await login("ada"), /roles +reader/);
  commands.expireLogin();
  await hub.roost("device", "list");
});

test("an ID token with the audience opens the API only if the issuer allows it", async () => {
  await useClient("id-audience", (_, { audience, groups }) => {
    for (const mapper of [audience, groups]) mapper["id.token.claim"] = "true";
  });
  const { id_token, access_token } = await userTokens("id-audience", "ada");
  await commands.refusalOf(id_token);
  await assert.rejects(commands.testToken(id_token), /is an ID token.*--allow-id-tokens/);
  assert.doesNotMatch(await commands.testToken(access_token), /warning/);
  assert.match(await setIssuer("id-audience", "--allow-id-tokens"), /warning: ID tokens/);
  await hub.roost("device", "list", "--token", id_token);
});

test("300 groups fit in a token, and a user with more learns the size and the limit", async () => {
  const groups = (count, length) => ["/support", ...Array.from({ length: count }, (_, index) => `/${`${index}`.padStart(length, "g")}`)];
  await keycloak.addUser("many", groups(300, 37));
  await keycloak.addUser("more", groups(130, 200));
  await setIssuer("id-audience");
  assert.ok((await userTokens("id-audience", "many")).access_token.length > 16 * 1024);
  await isSignedIn(await signIn("many"));
  assert.match(await login("many"), /roles +reader/);
  const cause = /the token has \d+ bytes, and the limit is 32768/;
  await (await signIn("more")).sees(cause);
  await assert.rejects(login("more"), cause);
  await assert.rejects(commands.testToken((await userTokens("id-audience", "more")).access_token), cause);
});

test("the dashboard names a missing client secret and an unsupported algorithm", async () => {
  await useClient("confidential", (client) => Object.assign(client, { publicClient: false, secret: PASSWORD }));
  await (await signIn("ada")).sees("--client-secret");
  const file = path.join(folder, "secret");
  fs.writeFileSync(file, PASSWORD);
  await setIssuer("confidential", "--client-secret", `@${file}`);
  await isSignedIn(await signIn("ada"));
  await useClient("rs512", (client) => Object.assign(client.attributes, { "id.token.signed.response.alg": "RS512" }));
  await (await signIn("ada")).sees('algorithm is "RS512"');
});

test("a command asks for a login after a sign-out, but not while Keycloak is down", async () => {
  await setIssuer("roost");
  await login("ada");
  await keycloak.admin("POST", `/users/${await keycloak.subjectOf("ada")}/logout`);
  commands.expireLogin();
  await assert.rejects(hub.roost("whoami"), /invalid_grant.*run `roost login` again/);
  await login("ada");
  await keycloak.stop();
  await hub.roost("whoami");
  commands.expireLogin();
  await assert.rejects(hub.roost("whoami"), /is unreachable.*try again when it is back/);
});
