// The values and alarms of a fleet with several firmwares, on a hub of its own. The stories run in order.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { audit, launch, openTab, shows } = require("./browser");
const { command, fill, submit } = require("./dialog");
const { startFleet } = require("./firmwares");
const { Hub, until } = require("./hub");
const notifications = require("./notifications");
const readings = require("./readings");

const [binary, folder] = process.argv.slice(2);
const HOST = "127.0.84.111";
const FREEZERS = { "freezer-1": -12, "freezer-2": -6, "freezer-3": -19, "freezer-4": -22 };
const MARKUP = "<img src=x onerror=alert(1)>";

let hub, browser, tab, publishers;

const region = (name) => tab.getByRole("region", { name, exact: true });
const dialog = () => tab.getByRole("dialog");
const chart = (title) => tab.locator(".stat").filter({ has: tab.getByText(title, { exact: true }) });
const fieldValue = (label) => dialog().getByLabel(label, { exact: true }).inputValue();
const openAlarms = async (rule) => (await hub.call("GET", `/alarms?rule=${rule}`)).alarms;

const chartTitles = () => tab.locator(".charts .stat > .soft:not([title], .readout)");
const valueColumns = () => region("Fleet").locator("th.reading");

/** Registers a device that sends `bodies`, and returns its client. */
async function sender(id, bodies) {
  await hub.register(id);
  const client = await hub.connect(id);
  for (const body of bodies) await client.send(body);
  return client;
}

/** Opens a page by way of another, so that nothing of the previous one is mistaken for it. */
async function open(place) {
  await tab.go("overview");
  await tab.getByRole("heading", { name: "Overview" }).waitFor();
  await tab.go(place);
}

async function openThreshold(place, title) {
  await open(place);
  await tab.push("Set threshold", title ? chart(title) : tab);
  await dialog().getByLabel("Threshold").waitFor();
}

before(async () => {
  hub = await Hub.start(binary, folder, HOST);
  publishers = await startFleet(hub);
  browser = await launch();
  tab = await openTab(browser);
  tab.on("dialog", (question) => question.accept());
  await tab.goto(hub.printed.match(/http:\S+#sr=\S+/)[0]);
  await tab.getByRole("heading", { name: "Overview" }).waitFor();
});

after(async () => {
  await browser?.close();
  await hub?.stop();
});

/** Runs a story, and then deletes its rules and the devices that it added. */
function story(name, steps) {
  test(name, async (context) => {
    context.after(async () => {
      await tab.go("overview");
      for (const rule of await hub.call("GET", "/alarms/rules")) await hub.call("DELETE", `/alarms/rules/${rule.name}`);
      for (const { deviceId } of await hub.call("GET", "/devices")) {
        if (!publishers[deviceId]) await hub.call("DELETE", `/devices/${deviceId}`, undefined, { "if-match": "*" });
      }
    });
    await steps();
    assert.deepEqual(tab.faults.splice(0), []);
  });
}

story("the first columns and charts are what rules read and what is measured", async () => {
  await tab.go("fleet");
  await valueColumns().getByText("AM2301.Temperature").waitFor();
  assert.doesNotMatch(`${await valueColumns().allTextContents()}`, /Heap|LoadAvg|Count|Sleep|Uptime|battery|pulses/);
  await tab.go("devices/lora/telemetry");
  await shows(chartTitles().first(), ["object.temperature"]);

  await hub.call("PUT", "/alarms/rules/memory", { raiseWhen: "$body.Heap < 10" });
  await tab.go("fleet");
  await shows(valueColumns().first(), ["Heap"]);
  await tab.go("devices/tasmota-1/telemetry");
  await shows(chartTitles(), ["Heap", "AM2301.Temperature", "LoadAvg", "MqttCount", "Sleep", "UptimeSec"]);
});

story("columns are searched for, and the choice is remembered until it is emptied", async () => {
  await tab.go("fleet?fields=absent");
  await tab.push("Columns");
  await fill(tab, { Search: "bme" });
  await shows(dialog().locator(".checkbox-field label"), ["absent", "tele/{deviceId}/SENSOR.BME280.Temperature"]);
  await fill(tab, { "tele/{deviceId}/SENSOR.BME280.Temperature": true, absent: false });
  await submit(tab, "Apply", { Search: "nothing" });
  await tab.go("fleet?fields=linked");
  await shows(valueColumns(), ["linked"]);
  await tab.getByRole("link", { name: "Fleet values" }).click();
  await tab.reload();
  await shows(valueColumns(), ["BME280.Temperature"]);
  await tab.push("Columns");
  await submit(tab, "Apply", { "tele/{deviceId}/SENSOR.BME280.Temperature": false });
  await valueColumns().getByText("AM2301.Temperature").waitFor();
});

story("a key is never split, and a topic is shortened to what it measures", async () => {
  const keys = ["Flow (l/min)", "Speed km/h", "kg/m/s", "µg/m3 PM2.5"];
  await sender("pump", [Object.fromEntries(keys.map((key) => [key, 1]))]);
  await tab.go("devices/pump/telemetry");
  await shows(chartTitles(), keys);
  await tab.go("fleet?q=pump");
  await shows(valueColumns(), keys);
  const topics = ["{deviceId}/sensor/temperature/state", "stat/{deviceId}/POWER", "a/b/in.t", "a/b/out.t", "a/b.km/h"];
  await tab.go(`fleet?fields=${encodeURIComponent(topics.join("\n"))}`);
  await shows(valueColumns(), ["temperature", "POWER", "in.t", "out.t", "km/h"]);

  await hub.call("PUT", "/alarms/rules/warm", { raiseWhen: `field('${topics[0]}') > 21` });
  await publishers["esp-1"]("esp-1/sensor/temperature/state", "21.1");
  await tab.go("alarms");
  await region("Open alarms").getByText("temperature = 21.1").waitFor();

  await tab.go("devices/lora/telemetry");
  await region("Latest values").getByText("0004a30b001c0530/event/up.dr", { exact: true }).waitFor();
  const body = await region("Messages").locator("td.clip").first().boundingBox();
  assert.ok(body.width > 250 && body.x + body.width <= 1440, JSON.stringify(body));
});

story("a saved threshold says how many devices it judges, and names the paths that it misses", async () => {
  await openThreshold(`fleet?fields=${encodeURIComponent("tele/{deviceId}/SENSOR.AM2301.Temperature")}`);
  await submit(tab, "Create", { Threshold: "23" });
  const warning = tab.getByRole("status").filter({ hasText: "Saved, with" });
  await tab.sees("It judges 2 of 8 devices");
  await warning.getByText(/does not read .*temperature/i).waitFor();
  assert.doesNotMatch(await warning.textContent(), /AM2301|battery/);

  await openThreshold("devices/tasmota-3/telemetry", "BME280.Temperature");
  await submit(tab, "Create", { Threshold: "30" });
  await tab.sees("It judges 1 of 1 device");
  assert.equal(await warning.count(), 0);
});

story("a threshold on a gateway's field gets one alarm for each sensor", async () => {
  const round = Object.entries(FREEZERS).map(([unit, temperature]) => ({ unit, temperature }));
  await sender("gateway", [...round, ...round, ...round]);
  await openThreshold("devices/gateway/telemetry", "temperature");
  assert.equal(await fieldValue("One alarm per"), "$body.unit");
  await openThreshold("fleet?fields=temperature&selected=gateway");
  await tab.sees("its field unit takes 4 values in turn");
  await audit(tab, "a threshold with a warning");
  await fill(tab, { Threshold: "-15" });
  await tab.push("Create");
  await submit(tab, "Raise alarms");
  await until("two alarms", async () => (await openAlarms("temperature-threshold")).length === 2);

  const modes = ["heat", "idle"];
  const single = (_, n) => ({ temperature: n % 3, seq: n % 4, mode: modes[n % 2], fan: modes[n >> 3] });
  await sender("thermostat", Array.from({ length: 16 }, single));
  await openThreshold("devices/thermostat/telemetry", "temperature");
  assert.equal(await fieldValue("One alarm per"), "");
  assert.equal(await dialog().locator(".notice").count(), 0);
});

story("a threshold on timed items tests each of them, but one on a position in a plain array does not", async () => {
  const start = Math.floor(Date.now() / 1000) - 3600;
  const batch = (from) => Array.from({ length: 24 }, (_, n) => ({ t: n < 19 ? 4 : 12, time: from + 60 * n }));
  const logger = await sender("logger", [{ readings: batch(start), amps: [1, 2] }]);
  await tab.go("devices/logger/telemetry");
  await shows(chartTitles(), ["readings[*].t", "amps[0]", "amps[1]"]);
  await shows(chart("readings[*].t").locator("b"), ["12"]);
  await openThreshold("devices/logger/telemetry", "amps[0]");
  await fill(tab, { Threshold: "8" });
  assert.doesNotMatch(await command(tab), /every-item|time-from/);
  assert.equal(await dialog().locator(".notice").count(), 0);

  const everyItem = /field\('readings\[\*]\.t'\) > 8.* --time-from "field\('readings\[\*]\.time'\)" --every-item/;
  for (const place of ["devices/logger/telemetry?field=readings[0].t", "fleet?q=logger&fields=readings[0].t"]) {
    await openThreshold(place);
    await tab.sees("readings[0].t is only one item of each message");
    await fill(tab, { Threshold: "8", "Test every item": false });
    assert.doesNotMatch(await command(tab), /\[\*]/);
    await fill(tab, { "Test every item": true });
    assert.match(await command(tab), everyItem);
  }
  await openThreshold("devices/logger/telemetry", "readings[*].t");
  await fill(tab, { Name: "thawed", Threshold: "8" });
  assert.match(await command(tab), everyItem);
  await tab.push("Create");
  await tab.sees("The rule is saved");
  await logger.send({ readings: batch(start + 1800) });
  await until("the alarm", async () => (await openAlarms("thawed")).length);

  const items = [0, 1, 2].flatMap((minute) => ["a", "b"].map((probe) => ({ probe, t: 1, ts: start + 60 * minute })));
  await sender("probes", [{ readings: items }]);
  await openThreshold("devices/probes/telemetry", "readings[*].t");
  assert.equal(await fieldValue("One alarm per"), "field('readings[*].probe')");
  await submit(tab, "Create", { Threshold: "8" });
});

story("among many alarms, the urgent ones come first, handled ones are marked, and all can be selected", async () => {
  await hub.call("PUT", "/alarms/rules/door", { raiseWhen: "$body.open = true", per: "$body.door" });
  await hub.call("PUT", "/alarms/rules/smoke", { raiseWhen: "$body.smoke = true", severity: "critical" });
  for (const id of ["room-1", "room-2", "room-10"]) await sender(id, [{ smoke: true }]);
  await sender("hall", Array.from({ length: 80 }, (_, door) => ({ door, open: true })));
  await until("83 alarms", async () => (await hub.call("GET", "/alarms?order=urgency")).total === 83);
  await hub.call("POST", "/alarms/mutes", { deviceIds: ["room-1"], duration: "1h" });
  await tab.go("overview");
  const severities = region("Open alarms").locator("[data-title=Severity]");
  await shows(severities, ["Critical", "Critical", "Critical", "Warning", "Warning"]);
  await tab.row(/room-1(?!0)/).getByText("Muted until").waitFor();

  const devices = region("Open alarms").locator("[data-title=Device]");
  await open("alarms?device=room-1");
  await shows(devices, ["room-1"]);
  await tab.push("Show all devices");
  await tab.getByLabel("Start of a device id").fill("room");
  await tab.sees(/^3 alarms/);
  assert.deepEqual((await devices.allTextContents()).sort(), ["room-1", "room-10", "room-2"]);

  await tab.go("alarms?rule=door");
  await tab.push("Select all 80 matches");
  await tab.sees("80 alarms selected, 30 not on this page");
  await tab.push("Acknowledge", tab.locator(".selection"));
  await tab.sees("Acknowledged 80 alarms");
  await tab.go("overview");
  await shows(region("Open alarms").getByText("Acknowledged"), ["Acknowledged", "Acknowledged"]);
  await tab.go("fleet?alarms=true");
  const alarms = region("Fleet").locator("td[data-title=Alarms]");
  await shows(alarms, ["80 open Acknowledged", "1 critical Muted", "1 critical", "1 critical"]);
  await audit(tab, "handled alarms");
});

story("a device with only binary messages says why it has no values", async () => {
  const notice = tab.getByText("messages have no readable values");
  const client = await sender("cbor", []);
  await client.publishAsync("devices/cbor/messages/events/", Buffer.from([0xa1, 0x61, 0x74, 0x05]), { qos: 1 });
  await tab.go("devices/cbor");
  await notice.waitFor();
  await client.send({ level: 5 });
  await shows(chartTitles(), ["level"]);
  assert.equal(await notice.count(), 0);
});

story("an import warns of a column that differs from a tag only by case", async () => {
  await hub.register("cooler");
  await hub.call("PATCH", "/twins/cooler", { tags: { limit: 8 } });
  await tab.go("devices");
  await tab.push("Import");
  const file = { name: "limits.csv", mimeType: "text/csv", buffer: Buffer.from("id,Limit\ncooler,4\n") };
  await dialog().locator("input[type=file]").setInputFiles(file);
  await dialog().locator("[name=mergeTags]").check();
  await tab.push("Dry run");
  await dialog().locator(".notice.warn").getByText(/Limit.*limit/).waitFor();
});

story("temperature is defined in ten clicks, and the three warmest have an alarm after fifteen", async () => {
  await hub.call("PATCH", "/twins/esp-2", { tags: { label: "Server room" } });
  let clicks = 0;
  const click = (locator) => locator.click().then(() => clicks++);
  const button = (name) => tab.getByRole("button", { name, exact: true });
  const type = async (label, text) => {
    const field = dialog().getByLabel(label, { exact: true });
    if (!(await field.evaluate((element) => element === document.activeElement))) await click(field);
    await tab.keyboard.type(text);
  };
  await click(tab.getByRole("link", { name: "Fleet values" }));
  await click(button("Define measurement"));
  await type("Name", "temperature");
  await click(button("Find fields"));
  await type("Unit", "°C");
  await type("Decimals", "1");
  await click(dialog().getByLabel("params.temperature:0.tC"));
  await click(button("Dry run"));
  await tab.sees("This reads 8 of 8 sampled devices");
  await audit(tab, "the preview of a measurement");
  await click(button("Save"));
  await shows(valueColumns(), ["temperature"]);
  assert.ok(clicks <= 10, `${clicks} clicks`);

  await click(valueColumns().getByRole("link"));
  const warmest = region("Fleet").locator("tbody tr:nth-child(-n + 3)");
  await shows(warmest.locator(".reading b"), ["35.0\u00a0°C", "33.0\u00a0°C", "31.3\u00a0°C"]);
  await shows(warmest.locator("[data-title=Device]"), ["zigbee2mqtt", "lora", "Server room esp-2"]);
  await shows(warmest.locator("[data-title=Sensor]"), ["Living room", "0004a30b001c0531", ""]);
  await click(button("Set threshold"));
  await type("Threshold", "30");
  assert.match(await command(tab), /--when "measurement\('temperature'\) > 30"/);
  await click(button("Create"));
  await click(button("Raise alarms"));
  await shows(region("Fleet").locator(".reading b.warn"), ["35.0\u00a0°C", "33.0\u00a0°C", "31.3\u00a0°C"]);
  assert.ok(clicks <= 15, `${clicks} clicks`);

  for (const checkbox of await warmest.getByRole("checkbox").all()) await checkbox.check();
  await tab.push("Compare");
  await shows(region("Comparison").locator(".legend > span"), [
    "Server room (esp-2) 31.3\u00a0°C",
    "lora · 0004a30b001c0531 33.0\u00a0°C",
    "zigbee2mqtt · Living room 35.0\u00a0°C",
  ]);
  await tab.setViewportSize({ width: 390, height: 844 });
  await audit(tab, "sensors on a phone");
  await tab.setViewportSize({ width: 1440, height: 900 });
  await tab.go("alarms");
  await tab.row("Server room").getByText("temperature = 31.3 °C").waitFor();
  await tab.go("devices/zigbee2mqtt/telemetry");
  await shows(chartTitles().first(), ["temperature"]);
  await shows(tab.locator(".legend > span"), ["Küche 23.0\u00a0°C", "Living room 35.0\u00a0°C"]);
  await chart("temperature").getByText("above 30 °C").waitFor();
  await audit(tab, "a chart of a measurement");
});

story("a measurement is edited without overwriting another change, and its texts stay text", async () => {
  const route = "/measurements/temperature";
  await hub.call("PATCH", "/twins/esp-1", { tags: { label: `=${MARKUP}` } });
  await tab.go("fleet");
  await tab.push("Edit", region("Measurements"));
  await fill(tab, { Küche: false });
  await tab.push("Dry run");
  const { name: _, ...stored } = await hub.call("GET", route);
  await hub.call("PUT", route, { ...stored, max: 125 });
  await tab.push("Save");
  await dialog().getByRole("alert").getByText("Highest valid value is now 125").waitFor();
  await submit(tab, "Back");
  await tab.push("Edit", region("Measurements"));
  await fill(tab, { Küche: false, Unit: MARKUP });
  await dialog().getByLabel("Edit this source").first().check();
  await fill(tab, { "Then add": "0.5" });
  await tab.push("Dry run");
  await submit(tab, "Save");
  const [first, ...others] = stored.sources.map((source) =>
    source.path === "temperature" ? { ...source, except: ["Küche"] } : source,
  );
  const sources = [{ ...first, offset: 0.5 }, ...others];
  assert.deepEqual(await hub.call("GET", route), { ...stored, name: "temperature", unit: MARKUP, max: 125, sources });
  await tab.row("Küche").waitFor({ state: "detached" });
  await tab.row("Living room").getByText(MARKUP).waitFor();
  await tab.getByRole("link", { name: `=${MARKUP}` }).waitFor();

  const [download] = await Promise.all([tab.waitForEvent("download"), tab.push("Export CSV")]);
  const [header, row] = fs.readFileSync(await download.path(), "utf8").split("\r\n");
  assert.ok(header.endsWith(`,label,sensor,temperature (${MARKUP}),temperature (time)`), header);
  assert.ok(row.includes(`,'=${MARKUP},`), row);
});

story("a plain field's threshold offers a measurement, and a deleted one gives way to the fields", async () => {
  await openThreshold("devices/lora/telemetry?field=object.battery");
  await tab.push("Define measurement", dialog());
  await dialog().getByLabel("Find fields that contain").waitFor();
  assert.equal(await fieldValue("Name"), "battery");
  await open(`fleet?fields=${encodeURIComponent("measurement('temperature')")}`);
  await tab.push("Delete", region("Measurements"));
  await submit(tab, "Delete");
  await valueColumns().getByText("AM2301.Temperature").waitFor();
});

for (const [name, steps] of Object.entries({ ...readings, ...notifications })) {
  story(name, async () => {
    for (const measurement of await hub.call("GET", "/measurements")) {
      await hub.call("DELETE", `/measurements/${measurement.name}?force=true`);
    }
    await steps({ hub, tab, open, sender, host: HOST });
  });
}
