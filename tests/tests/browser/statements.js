// Stories of what pages state about devices, routes, jobs and nodes. `edits.js` runs them.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { setTimeout: delay } = require("node:timers/promises");
const { shows } = require("./browser");
const { fill, submit } = require("./dialog");
const { KEY, token, until } = require("./hub");

const ROUTING = "/admin/routing";
/** A node records a pause of ten seconds as an outage. */
const FREEZE_MS = 15_000;

const hasAlarm = async (hub, rule) => (await hub.call("GET", `/alarms?rule=${rule}`)).alarms[0];

/** Routes the messages of `picky` to a webhook, which refuses those that say `bad` while it is strict. */
async function routeToWebhook({ hub, context }) {
  const hook = { isStrict: true, accepted: [] };
  const server = http.createServer(async (request, response) => {
    const event = JSON.parse(Buffer.concat(await request.toArray()).toString());
    const body = atob(event.data.body);
    const isRefused = hook.isStrict && body.includes("bad");
    if (!isRefused) hook.accepted.push(body);
    response.writeHead(isRefused ? 400 : 204).end();
  });
  await once(server.listen(0, hub.host), "listening");
  const before = await hub.call("GET", ROUTING);
  context.after(() => hub.call("PUT", ROUTING, before).finally(() => server.close().closeAllConnections()));
  const condition = "$connectionDeviceId = 'picky'";
  await hub.call("PUT", ROUTING, {
    ...before,
    endpoints: { http: [{ name: "hook", url: `http://${hub.host}:${server.address().port}/` }] },
    routes: [{ name: "to-hook", source: "DeviceMessages", condition, endpointNames: ["hook"] }],
  });
  return hook;
}

/** @type {import("./edits").Stories} */
module.exports = {
  async "a past alarm on silence says when the silence began"({ hub, tab, open, sender }) {
    const client = await sender("quiet", ["first"]);
    await hub.call("PUT", "/alarms/rules/silence", { silentFor: "10s", targetCondition: "deviceId = 'quiet'" });
    await open("alarms");
    const cause = tab.row("quiet").locator("td[data-title=Cause]");
    const whileOpen = await cause.textContent();
    assert.match(whileOpen, /^Silent since \d/);
    await client.send("second");
    await tab.getByRole("link", { name: "History" }).click();
    await tab.row("A message arrived").waitFor();
    assert.equal(await cause.textContent(), whileOpen);
  },

  async "a refused event is not blamed for later ones, and resent dead letters are not counted"(scene) {
    const { hub, tab, region } = scene;
    const hook = await routeToWebhook(scene);
    await scene.sender("picky", ["bad 1", "bad 2", "good"]);
    await scene.open("routes");
    const endpoint = region("Endpoints").getByRole("row").filter({ hasText: /^hook/ });
    const count = endpoint.locator('td[data-title="Dead letters"]');
    await shows(count, ["2"]);
    await tab.push("Details", endpoint);
    const letters = region("Dead letters of hook").locator("tbody tr");
    await letters.nth(1).waitFor();
    const { value } = await hub.call("GET", `${ROUTING}/health`);
    assert.match(value[0].lastKnownErrorReason, /400/);
    assert.doesNotMatch(JSON.stringify(value) + (await tab.getByRole("main").textContent()), /no later one/);

    hook.isStrict = false;
    for (const left of ["1", "0"]) {
      await tab.push("Resend", letters.first());
      await shows(count, [left]);
      await letters.nth(Number(left)).waitFor({ state: "detached" });
    }
    assert.deepEqual(hook.accepted.sort(), ["bad 1", "bad 2", "good"]);
    assert.match(await hub.roost("endpoint", "list"), /hook +\w+ +\w+ +0 +0 +0/);
  },

  async "a route does not match a sample of another source"({ hub, tab, dialog, open, context }) {
    const before = await hub.call("GET", ROUTING);
    context.after(() => hub.call("PUT", ROUTING, before));
    const routes = [{ name: "all", source: "DeviceMessages", condition: "true", endpointNames: ["events"] }];
    await hub.call("PUT", ROUTING, { ...before, routes });
    await open("routes");
    await tab.push("Test", tab.row(/^all/));
    await fill(tab, { "Test with": "on" });
    await tab.push("Test", dialog);
    await tab.sees("all matches");
    await fill(tab, { Source: "TwinChangeEvents" });
    await tab.push("Test", dialog);
    await tab.sees("all does not match");
    await tab.sees("this event has another source");
    await submit(tab, "Back");
  },

  async "a daily quota is shown as used up"({ hub, tab, open, sender, context }) {
    const setQuota = (daily_messages) => hub.call("PATCH", "/admin/hub", { throttle: { daily_messages } });
    context.after(() => setQuota(null));
    await setQuota(1_000_000);
    await sender("chatty", ["one", "two"]);
    await open("load");
    await tab.row("Daily messages").getByText("Enforced").waitFor();
    await setQuota(2);
    await tab.row("Daily messages").getByText("Used up").waitFor();
  },

  async "the page of an unregistered device lists its refused attempts, and not its own requests"(scene) {
    const { hub, tab } = scene;
    const isPoll = (response) => response.url().endsWith("/devices/stranger") && response.status() === 404;
    await scene.open("devices/stranger");
    for (let poll = 0; poll < 2; poll++) await tab.waitForResponse(isPoll);
    await assert.rejects(hub.connect("stranger"));
    const operations = scene.region("Operations").locator("td.operation");
    await operations.getByText(/connect/i).waitFor();
    assert.equal(await operations.count(), 1, `${await operations.allTextContents()}`);
  },

  async "a field's threshold and alarm stay in the chart of its new measurement"({ hub, tab, open, sender }) {
    const client = await sender("boiler", [{ bar: 1 }]);
    await open("devices/boiler/telemetry");
    await tab.push("Set threshold");
    await submit(tab, "Create", { Name: "burst", Threshold: "3" });
    await client.send({ bar: 4 });
    await until("the alarm", () => hasAlarm(hub, "burst"));
    await hub.call("PUT", "/measurements/pressure", { unit: "bar", sources: [{ path: "bar" }] });
    await tab.reload();
    const chart = tab.locator(".stat").filter({ has: tab.getByText("pressure", { exact: true }) });
    await chart.getByText("above 3").waitFor();
    await chart.getByText("Alarm open").waitFor();
    await chart.locator("path.threshold").waitFor({ state: "attached" });
    assert.equal(await chart.locator("path.threshold").count(), 1);
  },

  async "a chart marks a newer reading that is out of range"({ hub, tab, open, sender }) {
    await hub.call("PUT", "/measurements/heat", { min: -50, max: 125, sources: [{ path: "probe" }] });
    const client = await sender("probe", [{ probe: 21 }, { probe: -127 }, { probe: 850 }]);
    await open("devices/probe/telemetry");
    const mark = tab.locator(".stat .warn").filter({ hasText: "A newer reading" });
    assert.match((await mark.getAttribute("title")) ?? "", /^At \d.*, heat .*(range|above|valid)/);
    await client.send({ probe: 22 });
    await mark.waitFor({ state: "detached" });
  },

  async "an enabled device is no longer said to be disabled"({ hub, tab, open }) {
    await hub.register("found");
    await open("devices/found");
    await tab.push("Disable");
    await submit(tab, "Disable", { "Status reason": "stolen" });
    await assert.rejects(hub.connect("found"));
    const warning = tab.locator(".notice.warn").filter({ hasText: "is disabled" });
    await warning.waitFor();
    await tab.push("Enable");
    await submit(tab, "Enable");
    await warning.waitFor({ state: "detached" });
    await tab.getByText("stolen").waitFor({ state: "detached" });
    assert.equal((await hub.call("GET", "/devices/found")).statusReason, null);
  },

  async "a job says that it is paused, or that it waits for offline devices"({ hub, tab, open }) {
    const deviceIds = ["away-1", "away-2", "away-3"];
    for (const id of deviceIds) await hub.register(id);
    const job = { type: "scheduleUpdateTwin", deviceIds, updateTwin: { properties: { desired: { fw: 2 } } } };
    await hub.call("PUT", "/jobs/v2/waiting", { ...job, rollout: { succeedWhen: "properties.reported.fw = 2" } });
    await hub.call("PUT", "/jobs/v2/tomorrow", { ...job, startTime: new Date(Date.now() + 86_400_000).toISOString() });
    const state = (id) => tab.row(new RegExp(`^${id}`)).locator("td[data-title=Status]");
    await open("jobs/tomorrow");
    await tab.locator(".heading").getByText("Scheduled").waitFor();
    await tab.push("Pause");
    await tab.locator(".heading").getByText("Paused").waitFor();
    await open("jobs");
    await shows(state("tomorrow"), ["Paused"]);
    await shows(state("waiting"), ["Running waiting for 3 offline devices"]);
  },

  async "dates stand at local midnight across a change to daylight saving time"({ hub, tab, open, sender }) {
    await hub.call("PUT", "/measurements/flow", { sources: [{ path: "flow", time: "ts" }] });
    await sender("weir", [{ flow: 1 }]);
    const [from, to] = ["2026-03-05T00:00:00-05:00", "2026-03-09T01:00:00-04:00"];
    await open(`devices/weir/telemetry?from=${from}&to=${to}`);
    const labels = tab.locator(".time-axis > *");
    await shows(labels, ["Mar 05", "Mar 06", "Mar 07", "Mar 08", "Mar 09"]);
    // The range has 96 hours, and 8 March has 23.
    const hours = await labels.evaluateAll((all) => all.map(({ style }) => Math.round(parseFloat(style.left) * 0.96)));
    assert.deepEqual(hours, [0, 24, 48, 72, 95]);
  },

  async "a slow method's time is shown in seconds"({ tab, open, sender, region }) {
    const client = await sender("sluggish", []);
    client.removeAllListeners("message");
    client.on("message", (topic) => {
      setTimeout(() => client.publish(`$iothub/methods/res/200/?${topic.split("?")[1]}`, "{}"), 1200);
    });
    await open("devices/sluggish/methods");
    await tab.getByLabel("Name", { exact: true }).fill("reboot");
    await tab.push("Call");
    assert.match(await region("Answers").locator("td[data-title=Took]").textContent(), /^[\d.]+ s$/);
  },

  async "the feed names the device of a registration"({ hub, tab, open }) {
    const attestation = { type: "symmetricKey", symmetricKey: { primaryKey: KEY, secondaryKey: KEY } };
    await hub.call("PUT", "/enrollments/serial-9", { registrationId: "serial-9", deviceId: "newcomer", attestation });
    const { idScope } = await hub.call("GET", "/admin/provisioning");
    const resource = `${idScope}/registrations/serial-9`;
    await open("operations");
    const headers = { authorization: token(resource, "registration") };
    await hub.call("PUT", `/${resource}/register?api-version=2021-10-01`, { registrationId: "serial-9" }, headers);
    const link = tab.row(/regist|provision/i).getByRole("link", { name: "newcomer" }).first();
    assert.equal(await link.getAttribute("href"), "#/devices/newcomer");
  },

  async "the outages of two frozen nodes are both listed"({ hub, tab, open }) {
    const frozen = hub.manifest.nodes.slice(1);
    for (const { pid } of frozen) process.kill(pid, "SIGSTOP");
    await delay(FREEZE_MS);
    for (const { pid } of frozen) process.kill(pid, "SIGCONT");
    await open("cluster");
    for (const { id } of frozen) {
      await tab.sees(`Node ${id} stopped answering`);
      await tab.sees(new RegExp(`Node ${id} answers again, after \\d+ s and no restart`));
    }
    assert.equal(await tab.getByText("Node 1 stopped answering").count(), 0);
  },
};
