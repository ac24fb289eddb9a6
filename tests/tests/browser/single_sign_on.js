// People and back ends with the tokens of a real OpenID Connect provider. The tests run in order.
"use strict";

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");
const path = require("node:path");
const readline = require("node:readline");
const { after, before, test } = require("node:test");
const rhea = require("rhea");
const { audit, launch, openTab } = require("./browser");
const { fill, submit } = require("./dialog");
const { Hub, KEY, TIMEOUT_MS, token: sign, until } = require("./hub");
const { AUDIENCE, IdentityProvider } = require("./provider");

const [binary, folder, python] = process.argv.slice(2);
const HOST = "127.0.84.11";
const HUB_NAME = "roost.local";
/** Another site than the dashboard's, so that the cookies' `SameSite` matters. */
const PROVIDER_HOST = "127.0.84.20";
const STAFF = ["--issuer", "staff"];
process.env.XDG_CONFIG_HOME = path.join(folder, "config");

let hub, provider, browser;

before(async () => {
  fs.rmSync(folder, { recursive: true, force: true });
  hub = await Hub.start(binary, folder, HOST);
  provider = await IdentityProvider.start(folder, PROVIDER_HOST, [`${hub.url}/ui/oidc/${HUB_NAME}/staff/callback`]);
  browser = await launch();
  await hub.register("lamp");
  await (await hub.connect("lamp")).send({ lit: true });
  const settings = ["--url", provider.url, "--audience", AUDIENCE, "--client-id", "roost", "--issuer-ca", provider.ca];
  await asOwner("issuer", "set", "staff", ...settings);
  await asOwner("role", "grant", "reader", ...STAFF, "--group", "support");
  await asOwner("role", "grant", "contributor", ...STAFF, "--group", "fleet operators");
  await asOwner("role", "grant", "contributor", ...STAFF, "--subject", "billing");
});

after(async () => {
  await browser?.close();
  provider?.stop();
  await hub?.stop();
});

const asOwner = (...words) => hub.roost(...words, "--connection-string", hub.connectionString("iothubowner"));

const withPolicy = (name) => ({ authorization: sign(HOST, name) });
const createPolicy = (role) => hub.call("PUT", `/admin/policies/${role}`, { roles: [role], primaryKey: KEY });

async function visit(url) {
  const tab = await openTab(browser, { ignoreHTTPSErrors: true });
  await tab.goto(url);
  return tab;
}

async function enterName(tab, user) {
  await tab.getByLabel("User").fill(user);
  await tab.push("Continue");
}

async function signIn(tab, user) {
  await tab.getByRole("link", { name: "Sign in with staff" }).click();
  await enterName(tab, user);
}

/** Starts a program. `nextLine()` returns undefined once it has exited. */
function start(program, words, environment) {
  const child = spawn(program, words, { env: { ...hub.environment, ...environment }, stdio: ["pipe", "pipe", "inherit"] });
  hub.children.push(child);
  const lines = readline.createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return Object.assign(child, { exited: once(child, "exit"), nextLine: async () => (await lines.next()).value });
}

test("a reader sees only what the role allows, and is cut off at every node when blocked", async () => {
  const tab = await visit(hub.url);
  await tab.sees("Sign in with staff");
  await audit(tab, "sign-in with an issuer");
  for (const button of await tab.locator(".button").all()) assert.ok((await button.boundingBox()).height >= 32);
  await signIn(tab, "ada");
  await tab.sees("Ada Lovelace");
  await tab.go("devices/lamp/twin");
  await tab.sees("Read-only");
  for (const name of ["Save", "Show keys", "Disable", "Delete", "Methods", "Messages", "Access", "Tunnels"]) {
    assert.equal(await tab.getByText(name, { exact: true }).count(), 0, name);
  }
  const { value } = (await tab.context().cookies(hub.url)).find(({ name }) => name === "roost");
  const [payload, signature] = value.split(".");
  const content = Buffer.from(payload, "base64url").toString();
  assert.doesNotMatch(content, /choir/);
  const call = (url, route, method = "GET", cookie = value) =>
    fetch(`${url}/ui/api${route}`, { method, headers: { cookie: `roost=${cookie}`, origin: url } });
  assert.match(await (await call(hub.url, "/devices/lamp", "DELETE")).text(), /role registry-contributor/);
  const edited = Buffer.from(content.replace("support", "fleet operators")).toString("base64url");
  assert.equal((await call(hub.url, "/devices/lamp", "GET", `${edited}.${signature}`)).status, 401);
  const urls = hub.manifest.nodes.map((node) => node.dashboard);
  let openStreams = 0;
  for (const url of urls) {
    const device = await call(url, "/devices/lamp");
    assert.equal(device.status, 200);
    assert.ok(!(await device.text()).includes(KEY));
    const headers = { cookie: `roost=${value}`, accept: "text/event-stream" };
    const stream = await fetch(`${url}/ui/api/messages/events/merged`, { headers });
    assert.match(stream.headers.get("content-type"), /event-stream/);
    openStreams += 1;
    stream.text().then(() => openStreams--);
  }

  await asOwner("user", "block", ...STAFF, "--subject", "ada");
  for (const url of urls) assert.equal((await call(url, "/devices/lamp")).status, 401, url);
  await until("the end of the streams", () => openStreams === 0);
  await tab.sees("Your session has ended");
  await tab.getByRole("link", { name: "Sign in with staff" }).click();
  await tab.sees("has blocked the user ada");
  assert.match(await asOwner("user", "blocked"), /staff +ada/);
  await asOwner("user", "unblock", ...STAFF, "--subject", "ada");
  await tab.getByRole("link", { name: "Sign in with staff" }).click();
  await tab.sees("Ada Lovelace");
  assert.deepEqual(tab.faults, []);
  await tab.context().close();
});

test("a failed sign-in shows its cause", async () => {
  const tab = await visit(hub.url);
  await signIn(tab, "");
  await tab.sees("no name was given");
  await tab.goto(`${hub.url}/ui/oidc/${HUB_NAME}/staff/callback?code=a&state=b`);
  await tab.sees("was not started in this browser");
  await signIn(tab, "guest");
  await tab.sees("has no role in this hub");
  await tab.context().close();
});

test("a person can change the account, and returns to the page of their link", async () => {
  const tab = await visit(`${hub.url}/#/devices/lamp/twin`);
  await signIn(tab, "guest");
  await tab.sees("has no role in this hub");
  await tab.getByRole("link", { name: "Use another staff account" }).click();
  await enterName(tab, "ada");
  await tab.sees("Ada Lovelace");
  assert.equal(new URL(tab.url()).hash, "#/devices/lamp/twin");
  await tab.context().close();
});

test("an owner manages grants, and keeps a form's input through the provider's redirect", async () => {
  await asOwner("role", "grant", "owner", ...STAFF, "--subject", "owen");
  const tab = await visit(`${hub.url}/#/access`);
  await signIn(tab, "owen");
  await tab.row("group fleet operators").getByText("contributor").waitFor();
  await tab.row(provider.url).waitFor();
  await audit(tab, "access with an issuer");
  await tab.push("Grant role");
  await fill(tab, { Role: "consumer", Group: "night shift" });
  await submit(tab, "Grant");
  assert.match(await asOwner("role", "list"), /consumer +staff +night shift/);
  await tab.push("Revoke", tab.row("night shift"));
  await submit(tab, "Revoke");
  assert.doesNotMatch(await asOwner("role", "list"), /night shift/);
  const issuer = await hub.call("GET", "/admin/issuers/staff");
  await tab.push("Edit", tab.row(provider.url));
  await submit(tab, "Save");
  assert.deepEqual(await hub.call("GET", "/admin/issuers/staff"), issuer);

  await tab.go("routes");
  await tab.push("New endpoint");
  await fill(tab, { Name: "unfinished", Token: "hunter2" });
  await tab.context().clearCookies({ name: "roost" });
  await tab.sees("What you typed is kept");
  assert.doesNotMatch(await tab.evaluate(() => JSON.stringify([{ ...sessionStorage }, { ...localStorage }])), /hunter2/);
  await tab.getByRole("link", { name: "Sign in with staff" }).click();
  await tab.sees("Your input is restored, except");
  assert.equal(await tab.getByLabel("Name", { exact: true }).inputValue(), "unfinished");
  assert.equal(await tab.getByLabel("Token", { exact: true }).inputValue(), "");
  assert.equal(await tab.evaluate(() => sessionStorage.length), 0);
  assert.deepEqual(tab.faults, []);
  await tab.context().close();
  await asOwner("role", "revoke", "owner", ...STAFF, "--subject", "owen");
});

test("commands act in the name of the person who has signed in", async () => {
  const login = start(binary, ["login", HOST]);
  const tab = await visit((await login.nextLine()).replace("Open ", ""));
  await tab.push("Confirm");
  await enterName(tab, "grace");
  await tab.sees("Return to the terminal");
  assert.deepEqual(await login.exited, [0, null]);
  assert.match(await hub.roost("whoami"), /Grace Hopper.*contributor/s);

  const file = path.join(process.env.XDG_CONFIG_HOME, "roost/login.json");
  assert.equal(fs.statSync(file).mode & 0o777, 0o600);
  const stored = JSON.parse(fs.readFileSync(file));
  Object.assign(stored.tokens, { access_token: "expired", expires_at: 0 });
  fs.writeFileSync(file, JSON.stringify(stored));
  // The provider rotates refresh tokens, so only one of these commands may renew it.
  await Promise.all([hub.roost("device", "create", "kettle"), hub.roost("whoami")]);
  await until("the audit record", async () =>
    (await hub.request("GET", "/admin/events?from=earliest&category=Administrative")).text.includes("Grace Hopper"),
  );
  const caller = `user grace at ${provider.url} (Grace Hopper)`;
  await until("the audit line", () =>
    hub.manifest.nodes
      .flatMap(({ id }) => fs.readFileSync(path.join(folder, `node-${id}.log`), "utf8").split("\n"))
      .some((line) => line.includes("kettle") && line.includes(caller)),
  );
  await assert.rejects(hub.roost("policy", "list"), /role owner/);
  await assert.rejects(hub.roost("sas"), /needs a key/);
  await asOwner("role", "revoke", "contributor", ...STAFF, "--group", "fleet operators");
  await assert.rejects(hub.roost("device", "list"), /role reader/);
  await hub.roost("logout");
  assert.match(await hub.roost("whoami"), /iothubowner/);
});

test("a script gives its token in a file", async () => {
  const file = path.join(folder, "token.jwt");
  fs.writeFileSync(file, `${await provider.backEndToken()}\n`);
  assert.match(await asOwner("issuer", "test", `@${file}`), /roles +contributor/);
  await assert.rejects(asOwner("issuer", "test", "opaque"), /refuses this token/);
  assert.match(await hub.roost("whoami", "--token", `@${file}`), /subject +billing/);
});

test("an open AMQP link continues with the newest token, and ends when its user is blocked", async (context) => {
  await hub.register("crane");
  await asOwner("role", "grant", "contributor", ...STAFF, "--subject", "shipping");
  const options = { host: HOST, hostname: HOST, port: 5671, transport: "tls", ca: hub.ca, reconnect: false };
  const connection = rhea.create_container().connect({ ...options, servername: "" });
  context.after(() => connection.close());
  const requests = connection.open_sender("$cbs");
  const responses = connection.open_receiver("$cbs");
  const next = async (link, event) => (await once(link, event, { signal: AbortSignal.timeout(TIMEOUT_MS) }))[0];
  const putToken = async (client) => {
    const body = await provider.backEndToken(client);
    const properties = { operation: "put-token", type: "jwt", name: HOST };
    requests.send({ message_id: client, body, application_properties: properties });
    assert.equal((await next(responses, "message")).message.application_properties["status-code"], 200);
  };
  await putToken("billing");
  const sender = connection.open_sender("/messages/devicebound");
  await next(sender, "sendable");
  await putToken("shipping");
  await asOwner("user", "block", ...STAFF, "--subject", "billing");
  context.after(() => asOwner("user", "unblock", ...STAFF, "--subject", "billing"));
  sender.send({ to: "/devices/crane/messages/devicebound", body: rhea.message.data_section(Buffer.from("lift")) });
  await next(sender, "accepted");
  await Promise.all([next(sender, "sender_error"), asOwner("user", "block", ...STAFF, "--subject", "shipping")]);
  assert.equal(sender.error.condition, "amqp:unauthorized-access");
});

test("only an owner reads a failure that quotes a webhook's path", async (context) => {
  await createPolicy("reader");
  const server = http.createServer((request, response) => response.writeHead(404).end(`no ${request.url}`));
  await once(server.listen(0, PROVIDER_HOST), "listening");
  context.after(() => server.close().closeAllConnections());
  const url = `http://${PROVIDER_HOST}:${server.address().port}/hooks/private`;
  await asOwner("endpoint", "create", "http", "chat", "--url", url);
  await asOwner("route", "create", "all", "--endpoint-name", "chat");
  await (await hub.connect("lamp")).send({ lit: false });
  for (const route of ["/admin/routing/health", "/admin/problems"]) {
    await until(route, async () => (await hub.request("GET", route)).text.includes("/hooks/private"));
    const { text } = await hub.request("GET", route, undefined, withPolicy("reader"));
    assert.match(text, /only an owner/);
    assert.doesNotMatch(text, /private/);
  }
  const tab = await visit(`${hub.url}/#/routes`);
  await signIn(tab, "ada");
  await tab.row("chat").waitFor();
  await tab.push("Details");
  await tab.sees("Oldest waiting");
  assert.doesNotMatch(await tab.locator("main").textContent(), /private|New endpoint|Delete/);
  assert.deepEqual(await tab.getByRole("alert").allTextContents(), []);
  await tab.context().close();
});

test("excluding the last policy that manages the cluster needs the cluster key", async () => {
  await createPolicy("owner");
  const allow = (names) => hub.call("PATCH", "/admin/hub", { access: { service_policies: names } }, withPolicy("owner"));
  await assert.rejects(allow("owner"), /roost cluster key/);
  await hub.roost("cluster", "key");
  await allow("owner");
  await allow("all");
});

test("a restored hub has the roles, grants and blocks of its backup", async () => {
  const host = "copy.test";
  const file = path.join(folder, "hub.backup");
  await asOwner("backup", file);
  await hub.roost("restore", file, "--cluster", "--name", host, "--pause-routes");
  const whoami = async (authorization) => {
    const options = { servername: "", ca: hub.ca, headers: { host, authorization }, agent: false };
    const [response] = await once(https.get(`https://${HOST}/admin/whoami`, options), "response");
    return Buffer.concat(await response.toArray()).toString();
  };
  await until("the policy's role", async () => (await whoami(sign(host, "reader"))).includes('"roles":["reader"]'));
  assert.match(await whoami(`Bearer ${await provider.backEndToken()}`), /copy\.test.*"contributor"/);
  assert.match(await whoami(`Bearer ${await provider.backEndToken("shipping")}`), /401003/);
});

test("the SDKs work through a key rotation and while the provider is down", async () => {
  const { ca, event_hub } = hub.manifest;
  const words = ["--host", HOST, "--stream", event_hub.match(/EntityPath=([^;]+)/)[1], "--device", "lamp", "--ca", ca];
  const trust = { NODE_EXTRA_CA_CERTS: ca, REQUESTS_CA_BUNDLE: ca, SSL_CERT_FILE: ca, NO_PROXY: HOST, no_proxy: HOST };
  const preload = path.join(__dirname, "../../../examples/node/ip-address.js");
  const programs = [
    start(process.execPath, ["--require", preload, path.join(__dirname, "../node/token_credential.js"), ...words], trust),
    start(python, [path.join(__dirname, "../python/token_credential.py"), ...words], trust),
  ];
  const use = async (token) => {
    for (const program of programs) program.stdin.write(`${token}\n`);
    for (const program of programs) assert.equal(await program.nextLine(), "done", program.spawnfile);
  };
  await use(await provider.backEndToken());
  provider.rotateKey();
  await use(await provider.backEndToken());
  const unseen = await provider.backEndToken();
  provider.stop();
  await use(unseen);
  assert.match(await asOwner("issuer", "list", "--json"), /key-1/);
  assert.equal((await hub.call("GET", "/devices/lamp/messages/queue")).length, 6);
});

test("behind a load balancer the page has its public URL, and the IP filter sees the client", async () => {
  await asOwner("hub", "set", "access.service_networks=127.0.0.0/8,192.0.2.1");
  const { id, pid, dashboard } = hub.manifest.nodes[2];
  const { hostname: host, port } = new URL(dashboard);
  const sessionFor = async (client) => {
    const socket = net.connect({ host, port, localAddress: PROVIDER_HOST });
    socket.write(`PROXY TCP4 ${client} ${host} 1000 ${port}\r\n`);
    socket.write("GET /ui/session HTTP/1.1\r\nHost: inner\r\nConnection: close\r\n\r\n");
    return Buffer.concat(await socket.toArray().catch(() => [])).toString();
  };
  process.kill(pid, "SIGKILL");
  await until("the node's exit", () => !fs.existsSync(`/proc/${pid}`));
  start(binary, ["node", "--config", path.join(folder, `node-${id}.toml`)], {
    ROOST_DATA: undefined,
    ROOST_LOG__FILTER: "error",
    ROOST_PROXY__FROM: `["${PROVIDER_HOST}"]`,
    ROOST_DASHBOARD__PROXY_PROTOCOL: "true",
    ROOST_DASHBOARD__PUBLIC_URL: "https://ops.test/",
  });
  const link = `https://ops.test/ui/oidc/${HUB_NAME}/staff`;
  await until("the link", async () => (await sessionFor("192.0.2.1")).includes(link));
  await until("the refusal", async () => (await sessionFor("192.0.2.2")).includes('"issuers":[]'));
});
