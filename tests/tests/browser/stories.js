// What people do with the dashboard, in one browser against one cluster. The stories run in order.
"use strict";

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const { after, before, test } = require("node:test");
const mqtt = require("mqtt");
const accessStories = require("./access");
const alarmStories = require("./alarms");
const { audit, launch, openTab } = require("./browser");
const deviceStories = require("./devices");
const formStories = require("./forms");
const { Hub, KEY, token, until } = require("./hub");
const inputStories = require("./input");
const rolloutStories = require("./rollouts");
const valueStories = require("./values");

const [binary, folder] = process.argv.slice(2);
const HOST = "127.0.84.1";
const OTHER_KEY = Buffer.alloc(32, 7).toString("base64");
const MARKUP = "<img src=x onerror=alert(1)>";

let hub, browser, tab, lamp;

before(async () => {
  hub = await Hub.start(binary, folder, HOST);
  browser = await launch();
  tab = await openTab(browser);
});

after(async () => {
  await browser?.close();
  await hub?.stop();
});

function story(name, run) {
  test(name, async () => {
    await run().catch(async (error) => {
      // An open dialog or a draft would make all later stories fail too.
      const accept = (question) => question.accept();
      await tab.on("dialog", accept).reload();
      tab.off("dialog", accept);
      throw error;
    });
    assert.deepEqual(tab.faults.splice(0), []);
  });
}

async function inAnotherBrowser(run, options) {
  const other = await openTab(browser, options);
  try {
    await run(other);
    assert.deepEqual(other.faults, []);
  } finally {
    await other.context().close();
  }
}

async function signIn(page, connectionString) {
  await page.getByLabel("Connection string").fill(connectionString);
  await page.push("Sign in");
}

const link = (signed) => `${hub.url}/#${signed.split(" ")[1]}`;
const dialog = () => tab.getByRole("dialog");
const statusOf = (page, route, options) =>
  page.evaluate(async ([to, init]) => (await fetch(`/ui/api${to}`, init)).status, [route, options]);

story("wrong credentials are refused in words", () =>
  inAnotherBrowser(async (other) => {
    await other.goto(hub.url);
    for (const [given, said] of [
      [hub.connectionString("iothubowner", OTHER_KEY), "The credentials were not accepted"],
      [hub.connectionString("iothubowner", "n*t"), "is not base64"],
      [`HostName=${HOST};DeviceId=lamp-1;SharedAccessKey=${KEY}`, "is a device's"],
      ["hello", "needs HostName"],
    ]) {
      await signIn(other, given);
      await other.sees(said);
    }
    await audit(other, "sign-in");
    await other.goto(link(token(`${HOST}/ui/sign-in`, "iothubowner", -600)));
    await other.sees("The link has expired");
    await other.goto(link(token(HOST, "iothubowner")));
    await other.sees("not made for the dashboard");
    const foreign = token(`${HOST}/ui/cookie`, "iothubowner", 3600, OTHER_KEY).split(" ")[1];
    await other.context().addCookies([{ name: "roost", value: foreign, url: hub.url }]);
    const refusal = await other.goto(`${hub.url}/ui/api/devices`);
    assert.equal(refusal.status(), 401);
    assert.match(await refusal.text(), /sign in again/);
  }),
);

story("the link of roost dev opens an empty hub, and its cookie opens nothing else", async () => {
  await tab.goto(hub.printed.match(/http:\S+#sr=\S+/)[0]);
  await tab.sees("This hub has no devices yet");
  assert.equal(tab.url(), `${hub.url}/#/`);
  await audit(tab, "empty overview");
  const [cookie] = await tab.context().cookies();
  assert.deepEqual([cookie.httpOnly, cookie.sameSite], [true, "Strict"]);
  assert.ok(cookie.expires > Date.now() / 1000 + 7 * 3600, "the session outlasts the link");
  const authorization = `SharedAccessSignature ${cookie.value}`;
  assert.equal((await hub.request("GET", "/devices", undefined, { authorization })).status, 401);
  assert.equal(
    await tab.evaluate(async (headers) => (await fetch("/ui/session", { method: "POST", headers })).status, {
      authorization,
    }),
    401,
  );
  assert.equal(await statusOf(tab, "/admin/export"), 404);
});

story("a device is found, its twin is changed, and it reports the change", async () => {
  for (let number = 1; number <= 55; number++) await hub.register(`lamp-${number}`);
  lamp = await hub.connect("lamp-7");
  await tab.go("devices");
  await tab.push("Next");
  await tab.sees("Page 2");
  await tab.getByRole("searchbox").fill("p-7");
  await tab.getByRole("link", { name: "anywhere in the id" }).click();
  await tab.row("Connected").getByRole("link", { name: "lamp-7" }).click();
  await tab.getByRole("link", { name: "Twin" }).click();
  const editor = tab.getByRole("textbox", { name: "Tags and desired properties" });
  await editor.fill('{"tags": {');
  await tab.sees("is not JSON");
  await editor.fill('{"tags": {"site": "north"}, "desired": {"interval": 10}}');
  await tab.sees("+ desired.interval = 10");
  await tab.push("Save");
  await tab.row("interval").getByText("In sync").waitFor();

  await editor.fill('{"tags": {}, "desired": {"interval": 20}}');
  await hub.call("PATCH", "/twins/lamp-7", { tags: { owner: "ops" } });
  await tab.push("Save");
  await tab.sees("Someone else has changed this twin");
  assert.equal((await hub.call("GET", "/twins/lamp-7")).properties.desired.interval, 10);
  await tab.push("Discard");
});

story("a device's page says why it is off line", async () => {
  await hub.connect("lamp-8");
  await (await hub.connect("lamp-8", { node: 1 })).endAsync();
  await assert.rejects(hub.connect("lamp-8", { key: OTHER_KEY }));
  await tab.go("devices/lamp-8");
  await tab.row(/Replaced by .* at node 2/).waitFor();
  await tab.row("Closed by the device").waitFor();
  await tab.sees("Connection refused");
  await tab.go("overview");
  await tab.getByRole("link", { name: /refusals? in the last 5 minutes/ }).click();
  await tab.row("lamp-8").first().waitFor();
});

story("a dead letter is resubmitted, and a method is called", async () => {
  await hub.deadLetter("lamp-7", MARKUP);
  await tab.go("devices/lamp-7/messages");
  await tab.push("Resubmit", tab.row(MARKUP));
  await tab.getByRole("region", { name: "Waiting messages" }).getByText(MARKUP).waitFor();
  await tab.go("devices/lamp-7/methods");
  await tab.getByLabel("Name").fill("echo");
  await tab.getByLabel("Payload").fill(`["${MARKUP}",9007199254740993]`);
  await tab.push("Call");
  await tab.row("200").getByText(`["${MARKUP}",9007199254740993]`).waitFor();
});

story("telemetry arrives live, its numbers are drawn, and its text stays text", async () => {
  await tab.go("live?device=lamp-7");
  await tab.sees("Waiting for events");
  await lamp.send(MARKUP);
  await tab.row("lamp-7").getByText(MARKUP).waitFor();
  for (const temperature of [20, 22.5]) await lamp.send({ temperature, [MARKUP]: 1 });
  lamp.report({ note: MARKUP });
  await tab.go("devices/lamp-7/telemetry");
  await tab.getByRole("img", { name: "temperature: from 20 to 22.5" }).waitFor();
  await tab.go("devices/lamp-7/twin");
  await tab.row("note").getByText(MARKUP).waitFor();
});

story("a stored page is downloaded and never shown", async () => {
  await hub.call("PUT", "/admin/files/lamp-7/page.html", MARKUP, { "content-type": "text/html" });
  await tab.go("files");
  const [download] = await Promise.all([
    tab.waitForEvent("download"),
    tab.getByRole("link", { name: "lamp-7/page.html" }).click(),
  ]);
  assert.equal(fs.readFileSync(await download.path(), "utf8"), MARKUP);
  const headers = (await tab.request.get(download.url())).headers();
  assert.deepEqual(
    [headers["content-type"], headers["content-disposition"]],
    ["application/octet-stream", "attachment"],
  );
});

story("a query's error is marked, and its rows are exported", async () => {
  await tab.go("queries");
  const run = async (query) => {
    await tab.getByRole("textbox", { name: "Query", exact: true }).fill(query);
    await tab.push("Run");
  };
  await run("SELECT * FROM devices\nWHERE Xstatus = 1");
  assert.equal(await tab.locator("mark").textContent(), "X");
  await run("SELECT deviceId FROM devices");
  await tab.row("lamp-1").first().waitFor();
  const [download] = await Promise.all([tab.waitForEvent("download"), tab.push("Export JSON lines")]);
  assert.equal(
    fs
      .readFileSync(await download.path(), "utf8")
      .trim()
      .split("\n").length,
    55,
  );
});

story("a rollout is watched, and resumed after its first wave", async () => {
  const job = {
    type: "scheduleUpdateTwin",
    queryCondition: "*",
    updateTwin: { tags: { ring: 1 } },
    rollout: { waves: ["5", "100%"], manual: true },
  };
  await hub.call("PUT", "/jobs/v2/ring-1", job);
  await tab.go("jobs");
  await tab.row("5 of 55").getByRole("link", { name: "ring-1" }).click();
  await tab.push("Resume");
  await tab.sees("Wave 2 · 100% · done");
});

story("keys are shown only on request, and the feed says so", async () => {
  await tab.go("access");
  await tab.push("Show keys", tab.row(/^service/));
  await tab.push("Show", dialog());
  await tab.sees(hub.connectionString("service"));
  await audit(tab, "keys");
  await tab.keyboard.press("Escape");
  await tab.go("operations?category=Administrative");
  await tab.row("Show keys").getByText("/admin/policies/service").waitFor();
  for (const route of ["/devices", "/devices/lamp-7", "/admin/policies/service"]) {
    assert.doesNotMatch(await (await tab.request.get(`${hub.url}/ui/api${route}`)).text(), /(primary|secondary)Key":"/);
  }
});

story("a device and an enrollment are disabled, and keep their keys", async () => {
  const symmetricKey = { primaryKey: KEY, secondaryKey: KEY };
  await hub.call("PUT", "/enrollmentGroups/line-1", {
    enrollmentGroupId: "line-1",
    attestation: { type: "symmetricKey", symmetricKey },
  });
  for (const place of ["enrollments", "devices/lamp-9"]) {
    await tab.go(place);
    await tab.getByRole("heading", { name: place === "enrollments" ? "Enrollments" : "lamp-9" }).waitFor();
    await tab.push("Disable");
    await tab.push("Disable", dialog());
    await tab.getByRole("button", { name: "Enable" }).waitFor();
  }
  const device = await hub.call("GET", "/devices/lamp-9");
  assert.deepEqual([device.status, device.authentication.symmetricKey], ["disabled", symmetricKey]);
  assert.deepEqual(
    (await hub.call("POST", "/enrollmentGroups/line-1/attestationmechanism")).symmetricKey,
    symmetricKey,
  );
});

story("a plain MQTT device's profile and trouble, consumer lag and a rate limit are shown", async () => {
  const passwordFile = path.join(folder, "password");
  fs.writeFileSync(passwordFile, "the right password");
  await hub.roost("device", "create", "plug-1", "--profile", "tasmota", "--password", `@${passwordFile}`);
  const connect = (password) =>
    mqtt.connectAsync(`mqtt://${HOST}:1883`, { username: "plug-1", password, reconnectPeriod: 0 });
  await assert.rejects(connect("a wrong password"));
  const plug = await connect("the right password");
  hub.clients.push(plug);
  await plug.publishAsync("tele/plug-1/SENSOR", '{"ENERGY":{"Power":42}}', { qos: 1 });
  await tab.go("devices/plug-1");
  await tab.sees("tasmota");
  await tab.sees("Connection refused");
  await tab.locator(".stat", { hasText: "tele/plug-1/SENSOR" }).getByText("ENERGY.Power", { exact: true }).waitFor();
  await hub.call("PATCH", "/admin/hub", { throttle: { telemetry_per_second: 1234 } });
  await hub.call("PUT", "/messages/events/consumerGroups/billing");
  await tab.go("load");
  await tab.row("billing").waitFor();
  await tab.row("Telemetry").getByText("1,234").waitFor();
});

story("a form on another site changes nothing", async () => {
  // Another port of the same host is the same site, so the browser sends the cookie.
  const form = `<form method=post action="${hub.url}/ui/api/devices/lamp-1/messages/devicebound"><button>Win</button></form>`;
  const site = http.createServer((_, response) => response.setHeader("content-type", "text/html").end(form));
  await once(site.listen(0, HOST), "listening");
  const other = await tab.context().newPage();
  try {
    await other.goto(`http://${HOST}:${site.address().port}`);
    await other.getByRole("button").click();
    await other.getByText("came from another site").waitFor();
    assert.deepEqual(await hub.call("GET", "/devices/lamp-1/messages/queue"), []);
  } finally {
    await other.close();
    site.close();
  }
});

story("the keyboard is enough", async () => {
  const { keyboard } = tab;
  await tab.go("overview");
  await keyboard.type("gd");
  await tab.row("lamp-10").waitFor();
  await keyboard.type("jjjk");
  await keyboard.press("Enter");
  await tab.getByRole("heading", { name: "lamp-10" }).waitFor();
  await keyboard.type("/tags.site = 'north'\n");
  await tab.row("lamp-7").waitFor();
  assert.equal(await tab.getByRole("row").count(), 2);
  await keyboard.type("?");
  await tab.sees("Next and previous row");
  await keyboard.press("Escape");
  await dialog().waitFor({ state: "hidden" });
});

story("a policy is offered what it may do, until its key is replaced", () =>
  inAnotherBrowser(async (other) => {
    await other.goto(hub.url);
    await signIn(other, ` "${hub.connectionString("registryRead")}"\r`);
    await other.getByRole("link", { name: "Devices", exact: true }).click();
    await other.row("lamp-10").waitFor();
    const offered = await other.getByRole("navigation", { name: "Pages" }).getByRole("link").allTextContents();
    assert.deepEqual(offered, ["Overview", "Devices", "Enrollments", "Lag and limits", "Operations", "Cluster"]);
    assert.equal(await statusOf(other, "/devices/lamp-7", { headers: { "roost-show-keys": "true" } }), 403);
    assert.equal(await statusOf(other, "/devices/lamp-7", { method: "DELETE" }), 401);
    await hub.call("POST", "/admin/policies/registryRead/keys/primary/regenerate");
    await other.sees("Your session has ended");
  }),
);

const groups = [deviceStories, formStories, rolloutStories, alarmStories, valueStories, inputStories, accessStories];
for (const register of groups) register(story, () => ({ hub, tab }));

story("every page is accessible, in the light on a desk and in the dark on a phone", async () => {
  const names = "connect telemetry alarms twin messages methods modules mqtt operations".split(" ");
  const tabs = ["devices/lamp-7", ...names.map((name) => `devices/lamp-7/${name}`)];
  const menu = tab.getByRole("navigation", { name: "Pages" }).getByRole("link");
  const queries = { queries: "?q=SELECT%20*%20FROM%20devices", live: "?last=100", operations: "?level=Warning" };
  const pages = await menu.evaluateAll((links) => links.map(({ hash }) => hash.slice(2)));
  assert.ok(pages.includes("access"));
  for (const place of [...pages.map((name) => name + (queries[name] ?? "")), "jobs/ring-1", ...tabs]) {
    await tab.go(place);
    await tab.locator("main .card").first().waitFor();
    await tab.waitForFunction(() => !document.querySelector(".loading"));
    for (const [colorScheme, width] of [
      ["dark", 390],
      ["light", 1440],
    ]) {
      await tab.emulateMedia({ colorScheme });
      await tab.setViewportSize({ width, height: 900 });
      await audit(tab, `${place} (${colorScheme})`);
    }
    assert.equal(await tab.locator("img").count(), 0, place);
    assert.deepEqual(await tab.getByRole("alert").allTextContents(), [], place);
  }
});

story("a failover is seen without a reload", async () => {
  await tab.go("overview");
  await tab.sees("3 of 3 nodes up");
  const { leader } = await until("a leader on another node than the page's", async () => {
    const { partitions } = await hub.call("GET", "/admin/overview");
    return partitions.find((partition) => partition.leader > 1);
  });
  hub.killed = hub.manifest.nodes[leader - 1];
  await hub.register("moves");
  await hub.connect("moves", { node: leader - 1 });
  process.kill(hub.killed.pid, "SIGKILL");
  await tab.sees(`Node ${leader} does not answer`);
  await audit(tab, "overview in trouble");
  // The device's partition may still be without a leader.
  await until("the device's return", () => hub.connect("moves").catch(() => false));
  await tab.go("devices/moves");
  await tab.row(/Node lost\s*\d+ s/).waitFor();
  await tab.go("cluster");
  // The hub remembers what happened before the page was loaded.
  await tab.reload();
  await tab.sees(`Node ${leader} stopped answering`);
  await tab.sees("Down since");
  await tab.sees(/Node \d leads partition \d in term/);
  await audit(tab, "cluster in trouble");
});

story("over HTTPS the browser is asked for no certificate, and the cookie is secure", async () => {
  const { id, address, dashboard } = hub.killed;
  const config = path.join(folder, `node-${id}.toml`);
  fs.writeFileSync(config, fs.readFileSync(config, "utf8").replace("tls = false", "tls = true"));
  hub.background("node", "--config", config);
  await tab.sees(`Node ${id} answers again`);
  const url = dashboard.replace("http:", "https:");
  const handshake = (port) =>
    spawnSync("openssl", ["s_client", "-msg", "-connect", `${address}:${port}`], { input: "" }).stdout.toString();
  await until("the dashboard's listener", () => handshake(new URL(url).port).includes("Finished"));
  assert.match(handshake(443), /CertificateRequest/);
  assert.doesNotMatch(handshake(new URL(url).port), /CertificateRequest/);
  await until("the node's API", () => hub.roost("device", "show", "lamp-7", "--via", address).catch(() => false));
  const visit = async (other) => {
    await other.goto(await hub.roost("dashboard", "--url", url));
    await other.sees("Connected devices");
    const [{ name, secure }] = await other.context().cookies();
    assert.deepEqual([name, secure], ["__Host-roost", true]);
    await other.push("Sign out");
    await other.sees("Sign in to Roost");
  };
  await inAnotherBrowser(visit, { ignoreHTTPSErrors: true });
});

story("a second hub shows only its own devices, and the cluster key adds the list of hubs", async () => {
  await hub.roost("cluster", "key");
  await hub.roost("hub", "create", "b.local", "--partitions", "1");
  await tab.reload();
  await tab.go("hubs");
  await tab.sees("This page needs the cluster key");
  await tab.goto(await hub.roost("dashboard", "--hub", "b.local"));
  await tab.sees("This hub has no devices yet");
  await tab.go("hubs");
  await tab.row("b.local").getByText("(this one)").waitFor();
  await tab.go("devices/lamp-7");
  await tab.sees("This hub has no such device");
});
