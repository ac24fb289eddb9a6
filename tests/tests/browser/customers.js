// The dashboard of callers whose grants are limited to customers, on a hub of its own. The tests run in order.
"use strict";

const assert = require("node:assert/strict");
const { after, afterEach, test } = require("node:test");
const { openTab, shows } = require("./browser");
const { command, fill, submit, submitRefused } = require("./dialog");
const { until } = require("./hub");
const { Inspector, LAPTOP } = require("./inspector");
const { AUDIENCE, IdentityProvider } = require("./provider");
const { setUp } = require("./setup");

const HOST = "127.0.84.151";
/** Everything that belongs to the other customer contains this text. */
const OTHER = "globex";
const DEVICES = { "fridge-1": "acme", "fridge-2": "acme", [`${OTHER}-oven`]: OTHER };
const MENU = ["Devices", "Fleet values", "Reports", "Alarms"];
/** A link to a page or a tab that a customer has. */
const OFFERED = /^(fleet|reports|alarms|devices(\/[\w-]+(\/(telemetry|alarms|twin|messages|methods))?)?)?(\?|$)/;

let hub, browser, provider, owner, tab, inspector;
/** The refusals and failures that any customer's tab has got. */
const refusals = [];

async function addDevices() {
  await hub.call("PUT", "/measurements/temperature", { unit: "°C", sources: [{ path: "celsius" }] });
  await hub.call("PUT", "/alarms/rules/too-warm", { raiseWhen: "measurement('temperature') > 8" });
  await hub.call("PUT", `/alarms/rules/${OTHER}-silent`, { silentFor: "1h", targetCondition: `tags.customer = '${OTHER}'` });
  for (const [id, customer] of Object.entries(DEVICES)) {
    await hub.register(id);
    await hub.call("PATCH", `/twins/${id}`, { tags: { customer, [`${customer}Site`]: "north" } });
    const client = await hub.connect(id);
    for (const celsius of [9, 4, 12]) await client.send({ celsius, [`${customer}Load`]: celsius });
  }
  await until("the alarms", async () => (await hub.call("GET", "/alarms/history")).alarms.length === 3);
  await hub.call("POST", "/alarms/mutes", { deviceIds: [`${OTHER}-oven`], duration: "1h" });
}

async function openSignIn() {
  const page = await openTab(browser, { viewport: LAPTOP, ignoreHTTPSErrors: true, permissions: ["clipboard-write"] });
  page.on("response", (response) => response.status() >= 400 && refusals.push(`${response.status()} ${response.url()}`));
  await page.goto(hub.url);
  return page;
}

setUp(HOST, async (started) => {
  ({ hub, browser, tab: owner } = started);
  await owner.go("access");
  await addDevices();
  const printed = await hub.roost("policy", "create", "acme-portal", "--role", "contributor", "--customer", "acme");
  tab = await openSignIn();
  inspector = new Inspector(tab);
  await tab.getByLabel("Connection string").fill(printed.match(/HostName=\S+/)[0]);
  await tab.push("Sign in");
});

afterEach(() => assert.deepEqual([...refusals.splice(0), ...tab.faults.splice(0)], []));
after(() => provider?.stop());

test("the dashboard opens on the customer's values, and other pages are unavailable", async () => {
  await tab.row("fridge-1").getByText("12 °C").waitFor();
  await shows(tab.locator("h1"), ["Fleet values"]);
  await shows(tab.locator("header .customers"), ["acme"]);
  await shows(tab.locator("aside nav a"), MENU);
  for (const place of ["overview", "queries", "live", "access"]) {
    await inspector.open(place);
    await tab.sees("do not include this page");
  }
});

test("a customer acknowledges and mutes an alarm", async () => {
  await inspector.open("alarms");
  await tab.push("Acknowledge", tab.row("fridge-2"));
  await tab.sees(/Acknowledged by .*acme-portal/);
  await inspector.open("devices/fridge-1/alarms");
  await tab.push("Mute device");
  await submit(tab, "Mute");
  await tab.sees("fridge-1: all rules");
});

test("a customer changes desired properties, calls a method and sends a message", async () => {
  await inspector.open("devices/fridge-1/twin");
  await tab.getByLabel("Desired properties", { exact: true }).fill('{"desired": {"target": 5}}');
  await tab.push("Save");
  await tab.row("target").getByText("In sync").waitFor();
  await inspector.open("devices/fridge-1/methods");
  await tab.getByLabel("Name", { exact: true }).fill("defrost");
  await tab.push("Call");
  await tab.row("defrost").getByText("200").waitFor();
  await inspector.open("devices/fridge-1/messages");
  await tab.getByLabel("Body").fill("hello");
  await tab.push("Send");
  await tab.sees("The message is queued");
});

test("a measurement replaces the chart of the field with its name, and a query is declined", async () => {
  await hub.call("PUT", "/measurements/acmeLoad", { unit: "W", sources: [{ path: "acmeLoad" }] });
  await inspector.open("devices/fridge-2/telemetry");
  await shows(tab.locator(".charts .stat > .soft:not([title], .readout)"), ["acmeLoad", "temperature", "celsius"]);
  await tab.locator("#search").fill("SELECT * FROM devices");
  await tab.keyboard.press("Enter");
  await tab.sees("a condition without SELECT");
});

test("every page and dialog works at both widths, and shows nothing of another customer", async () => {
  const further = ["devices/fridge-1", "devices?q=nothing", "reports?measurement=temperature&by=device"];
  const places = new Set([...(await inspector.links("aside nav a")), ...further]);
  const faults = [];
  tab.on("response", async (response) => {
    // The body is gone once the tab has closed.
    if ((await response.text().catch(() => "")).includes(OTHER)) faults.push(`${response.url()} names ${OTHER}`);
  });
  for (const place of places) {
    await inspector.open(place);
    for (const link of await inspector.links("main .tabs a:not([aria-current=true])")) places.add(link);
    for (const link of await inspector.links("a[href^='#/']")) assert.match(link, OFFERED, place);
    assert.doesNotMatch(await tab.locator("body").textContent(), new RegExp(OTHER), place);
    faults.push(...(await inspector.inspectPage(place)));
  }
  assert.deepEqual(faults, []);
  assert.ok(places.has("devices/fridge-1/messages"), `${[...places]}`);
  assert.ok(inspector.dialogTitles.has("Mute alarms"), `${[...inspector.dialogTitles]}`);
});

test("Access limits a grant, and a reader of the whole hub gets controls only for that customer's devices", async () => {
  provider = await IdentityProvider.start(hub.folder, "127.0.84.160", [`${hub.url}/ui/oidc/roost.local/staff/callback`]);
  const settings = ["--url", provider.url, "--audience", AUDIENCE, "--client-id", "roost", "--issuer-ca", provider.ca];
  await hub.roost("issuer", "set", "staff", ...settings);
  await hub.roost("role", "grant", "reader", "--issuer", "staff", "--group", "choir");
  await owner.reload();
  await owner.row("acme-portal").getByText("Only customers acme").waitFor();
  await owner.row("choir").getByText("Whole hub").waitFor();
  await owner.push("Grant role");
  await owner.sees("This role will apply to the whole hub");
  await fill(owner, { Role: "owner", "Applies to": "limited", Customers: "acme\nacne", Group: "support" });
  await submitRefused(owner, "Grant", {}, "Role");
  assert.match(await command(owner), /--customer acme --customer acne$/);
  await submit(owner, "Grant", { Role: "contributor" });
  await owner.sees("The role is granted for 2 devices");
  await owner.locator(".notice.warn").getByText("acne").waitFor();
  await owner.push("Revoke", owner.row("support"));
  await submit(owner, "Revoke", { Customers: "acne" });
  await shows(owner.row("support").locator("[data-title='Applies to']"), ["Only customers acme"]);

  const user = await openSignIn();
  await user.getByRole("link", { name: "Sign in with staff" }).click();
  await user.getByLabel("User").fill("ada");
  await user.push("Continue");
  await shows(user.locator("h1"), ["Overview"]);
  await user.go("alarms");
  await user.row("fridge-1").getByRole("checkbox").waitFor();
  await user.row(`${OTHER}-oven`).getByText("Not acknowledged").waitFor();
  await user.go(`devices/${OTHER}-oven/twin`);
  await user.sees("Read-only");
  assert.equal(await user.getByRole("link", { name: "Methods" }).count(), 0);
  await user.go("devices/fridge-1/twin");
  await user.getByLabel("Desired properties", { exact: true }).waitFor();
  await user.getByRole("link", { name: "Methods" }).waitFor();
  await user.context().close();
});

test("a handover takes the device from the customer's open page", async () => {
  await inspector.open("devices/fridge-2");
  await hub.call("PATCH", "/twins/fridge-2", { tags: { customer: OTHER } });
  await tab.sees("handed over to another customer");
  await owner.go("alarms?tab=history");
  await owner.row("fridge-2").getByText("The device was handed over to another customer").waitFor();
  await inspector.open("devices");
  await shows(tab.locator("tbody .id"), ["fridge-1"]);
  for (const refusal of refusals.splice(0)) assert.match(refusal, /^404 .*fridge-2/);
});
