// The stories about a fleet's values, and working through its alarms. stories.js runs them.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const mqtt = require("mqtt");
const { audit } = require("./browser");
const { command, fill, submit } = require("./dialog");

const MARKUP = "<img src=x onerror=alert(1)>";
const ROOMS = { "store-1": 4, "store-2": 10.5, "store-3": 9, "store-4": 12 };
const WARMEST = ["store-4", "store-2", "store-3"];
const RULE = "/alarms/rules/celsius-threshold";

const clients = {};

const region = (tab, name) => tab.getByRole("region", { name, exact: true });
const alarmRow = (tab, text) => region(tab, "Open alarms").getByRole("row").filter({ hasText: text });
const selectionBar = (tab) => tab.locator(".selection");

/** Connects a plain MQTT device, whose topics contain its id. */
async function connect(hub, id) {
  const login = { username: id, password: "a long enough password" };
  await hub.register(id);
  await hub.call("PUT", `/devices/${id}/mqtt`, { profile: "tasmota", primaryPassword: login.password });
  clients[id] = await mqtt.connectAsync(`mqtts://${hub.host}:8883`, { ...login, ca: hub.ca, reconnectPeriod: 0 });
  hub.clients.push(clients[id]);
}

const send = (id, body) => clients[id].publishAsync(`tele/${id}/SENSOR`, JSON.stringify(body), { qos: 1 });

async function compareWarmest(tab, isPhone) {
  await tab.go("fleet?q=store-");
  if (isPhone) await tab.getByLabel("Order").selectOption({ label: "Sort by celsius, descending" });
  else await tab.getByRole("link", { name: "celsius", exact: true }).click();
  for (const [index, id] of WARMEST.entries()) {
    await region(tab, "Fleet").locator("tbody tr").nth(index).getByLabel(`Select ${id}`).check();
  }
  await tab.push("Compare");
  if (!isPhone) await tab.reload();
  await tab.getByRole("img", { name: "celsius: from 9 to 12" }).waitFor();
  for (const id of WARMEST) await region(tab, "Comparison").getByText(`${id} ${ROOMS[id]}`).waitFor();
  if (isPhone) await audit(tab, "a comparison");
}

async function muteOneAndAcknowledgeTheRest({ hub, tab }, isPhone) {
  await tab.go("alarms?rule=celsius-threshold");
  await alarmRow(tab, "store-4").getByRole("checkbox").check();
  await tab.push("Mute", selectionBar(tab));
  assert.equal(await command(tab), "roost alarm mute store-4 --rule celsius-threshold --for 1h");
  await submit(tab, "Mute");
  await alarmRow(tab, "store-4").getByText("Muted until").waitFor();
  for (const id of WARMEST.slice(1)) await alarmRow(tab, id).getByRole("checkbox").check();
  if (isPhone) await audit(tab, "selected alarms");
  await tab.push("Acknowledge", selectionBar(tab));
  await tab.sees("Acknowledged 2 alarms");
  const { alarms } = await hub.call("GET", "/alarms?rule=celsius-threshold");
  const having = (field) => alarms.flatMap((alarm) => (alarm[field] ? alarm.deviceId : [])).sort();
  assert.deepEqual([having("mutedUntil"), having("acknowledgedBy")], [["store-4"], ["store-2", "store-3"]]);
  await tab.push("Unmute", region(tab, "Mutes").getByRole("row").filter({ hasText: "store-4" }));
  await alarmRow(tab, "store-4").getByText("Muted until").waitFor({ state: "detached" });
}

const STORIES = {
  async "the warmest rooms are compared and get one threshold, on a phone and on a desk"({ hub, tab }) {
    for (const [id, celsius] of Object.entries(ROOMS)) {
      await connect(hub, id);
      await send(id, { battery: 90, celsius, label: "=1+1" });
    }
    try {
      for (const width of [390, 1440]) {
        await tab.setViewportSize({ width, height: 900 });
        await compareWarmest(tab, width === 390);
        await tab.push("Set threshold");
        await fill(tab, { Devices: { label: "All devices that match the search" }, Threshold: "8" });
        await tab.push("Create");
        await tab.sees("the last message of 3 devices already meets it");
        await submit(tab, "Raise alarms");
        await muteOneAndAcknowledgeTheRest({ hub, tab }, width === 390);
        await hub.call("DELETE", RULE);
      }
    } finally {
      await tab.setViewportSize({ width: 1440, height: 900 });
    }
  },

  async "the fleet's table follows new values, and exports its chosen columns as text"({ tab }) {
    await tab.go("fleet?q=store-");
    await tab.row("store-1").waitFor();
    await tab.push("Columns");
    await submit(tab, "Apply", { "tele/{deviceId}/SENSOR.battery": false });
    await send("store-1", { celsius: 4.25 });
    await tab.row("store-1").getByText("4.25").waitFor();
    const [download] = await Promise.all([tab.waitForEvent("download"), tab.push("Export CSV")]);
    const lines = fs.readFileSync(await download.path(), "utf8").trim().split("\r\n");
    assert.equal(lines.length, 5);
    assert.doesNotMatch(lines[0], /battery/);
    assert.match(lines[1], /^store-1,.*,4\.25,.*,'=1\+1,/);
  },

  async "a chart's threshold watches other devices, whose sensors are annotated and cleared"({ hub, tab }) {
    await tab.go("devices/store-1/telemetry?field=tele/store-1/SENSOR.celsius");
    await tab.locator(".stat").getByText("celsius", { exact: true }).waitFor();
    await tab.push("Set threshold");
    await tab.getByText("More options").click();
    await fill(tab, { Name: "celsius-threshold", Threshold: "20", "One alarm per": "$body.id" });
    await submit(tab, "Create", { Devices: "STARTSWITH(deviceId, 'store-')" });
    for (const [id, celsius] of Object.entries({ a: 30, b: 31 })) await send("store-2", { id, celsius });
    await send("store-2", { id: "a", celsius: 32.5 });
    await send("store-3", { id: "a", celsius: "8,5" });
    await tab.go("devices?q=store-");
    await tab.row("store-2").getByRole("link", { name: "2 open" }).click();
    const alarm = alarmRow(tab, "Sensor a");
    await alarm.filter({ hasText: "celsius = 30" }).getByText("32.5").waitFor();
    await alarm.getByRole("checkbox").check();
    await tab.push("Add note");
    await submit(tab, "Add note", { Note: MARKUP });
    await alarm.getByText(MARKUP).waitFor();
    await alarm.getByRole("checkbox").check();
    await tab.push("Clear alarms");
    await submit(tab, "Clear alarms");
    await alarm.waitFor({ state: "detached" });
    await alarmRow(tab, "Sensor b").waitFor();

    const rule = region(tab, "Alarm rules").getByRole("row").filter({ hasText: "celsius-threshold" });
    await rule.getByRole("button", { name: "not judged" }).click();
    await region(tab, "Devices not judged").getByRole("link", { name: "store-3" }).waitFor();
    await tab.push("Close");
    await hub.call("DELETE", RULE);
  },
};

module.exports = (story, world) => {
  for (const [name, run] of Object.entries(STORIES)) story(name, () => run(world()));
};
