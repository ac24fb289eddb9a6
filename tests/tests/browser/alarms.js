// The stories about alarms on values. stories.js runs them.
"use strict";

const assert = require("node:assert/strict");
const { audit } = require("./browser");
const { command, fill, submit, submitRefused } = require("./dialog");

/** The longest id. */
const ROOM = `room-${"x".repeat(123)}`;
const MARKUP = "<img src=x onerror=alert(1)>";

const table = (tab, name) => tab.getByRole("region", { name, exact: true });

const lineCount = (text) => text.evaluate((element) => element.getClientRects().length);

/** Creates a rule that the last message already meets, and declines to raise its alarm. */
async function createWithoutRaising(tab, values) {
  await fill(tab, values);
  await tab.push("Create");
  await tab.sees("Raise alarms now?");
  await submit(tab, "Back");
}

let room;

const STORIES = {
  async "a threshold is set from a chart, and its alarm is seen, acknowledged and kept in the history"({ hub, tab }) {
    await hub.register(ROOM);
    room = await hub.connect(ROOM);
    for (const temperature of [5, 9, 5.5]) await room.send({ temperature });
    await tab.go(`devices/${ROOM}/telemetry`);
    await tab.push("Set threshold");
    await submitRefused(tab, "Create", { Name: "warm", Threshold: "8", "Clear it below": "9" }, "Clear it below");
    await fill(tab, { "Clear it below": "7", Severity: "critical" });
    assert.match(await command(tab), /--when '\$body\.temperature > 8' --clear-when '\$body\.temperature < 7'/);
    await tab.push("Dry run");
    await tab.sees("This rule would have raised 1 alarm.");
    await table(tab, "Alarms of the dry run").getByText("temperature = 9").waitFor();
    await audit(tab, "threshold with a dry run");
    assert.equal((await hub.request("GET", "/alarms/rules/warm")).status, 404);
    await submit(tab, "Create");

    await room.send({ temperature: 9.5 });
    await tab.go(`devices/${ROOM}`);
    await tab.sees("Critical alarm warm");
    await tab.go(`devices/${ROOM}/telemetry`);
    await tab.getByRole("heading", { name: "Latest values" }).waitFor();
    await tab.locator(".stat").getByText("Alarm open").waitFor();
    await tab.locator(".stat").getByText("above 8").waitFor();
    await tab.setViewportSize({ width: 1280, height: 900 });
    assert.equal(await lineCount(table(tab, "Latest values").getByText("temperature")), 1);
    await tab.setViewportSize({ width: 1440, height: 900 });
    await audit(tab, "a chart with a threshold");
    await tab.go("alarms");
    const alarm = table(tab, "Open alarms").getByRole("row").filter({ hasText: ROOM });
    await alarm.getByText("temperature = 9.5").waitFor();
    await alarm.getByText("Critical").waitFor();
    await tab.push("Acknowledge", alarm);
    await alarm.getByText(/by .*iothubowner/).waitFor();
    await audit(tab, "an acknowledged alarm");

    await room.send({ temperature: 6 });
    await alarm.waitFor({ state: "detached" });
    for (const place of ["alarms?tab=history&rule=warm", `devices/${ROOM}/alarms`]) {
      await tab.go(place);
      await tab.getByRole("heading", { name: place.startsWith("alarms") ? "Alarms" : ROOM, exact: true }).waitFor();
      await table(tab, "Past alarms")
        .getByText(/by .*iothubowner/)
        .waitFor();
      await tab.sees("The value is normal again");
      await audit(tab, place);
    }
    await hub.call("DELETE", "/alarms/rules/warm");
  },

  async "a field gets two thresholds, and the header counts their alarms"({ hub, tab }) {
    await hub.call("PUT", "/alarms/rules/other", { raiseWhen: "$body.temperature > 1", targetCondition: "tags.a = 1" });
    await tab.go(`devices/${ROOM}/telemetry`);
    await tab.push("Set threshold");
    await createWithoutRaising(tab, { Threshold: "2" });
    await tab.push("Add threshold");
    await createWithoutRaising(tab, { "Raise an alarm when it is": "below", Threshold: "20" });
    await tab.sees("below 20");
    assert.equal(await tab.locator(".plot .threshold").count(), 2);
    await room.send({ temperature: 6 });
    await tab
      .getByRole("banner")
      .getByText(/\+\d+ more/)
      .waitFor();
    await audit(tab, "two thresholds");
    for (const { name } of await hub.call("GET", "/alarms/rules")) {
      if (/^(other|temperature-room)/.test(name)) await hub.call("DELETE", `/alarms/rules/${name}`);
    }
  },

  async "a rule on values is refused at its field, warned of, and edited without losing a field"({ hub, tab }) {
    const stored = () => hub.call("GET", "/alarms/rules/door");
    await room.send({ door: "closed" });
    await tab.go("alarms");
    await tab.push("New rule");
    await fill(tab, { Name: "door", Devices: `deviceId = '${ROOM}'`, Severity: "critical" });
    await submitRefused(tab, "Create", { "Raise when": "temperature > 8" }, "Raise when");
    await tab.sees("did you mean $body.temperature?");
    await submitRefused(
      tab,
      "Create",
      { "Raise when": "$body.doors != 'closed'", "For at least": "soon" },
      "For at least",
    );
    await submit(tab, "Create", { "For at least": "1s" });
    await tab
      .getByRole("status")
      .filter({ hasText: /Saved, with .*\$body\.doors/ })
      .waitFor();
    await audit(tab, "a saved rule's warning");

    const before = await stored();
    await tab.push("Edit", table(tab, "Alarm rules").getByRole("row").filter({ hasText: "$body.doors" }));
    await submit(tab, "Save", { "Raise when": "$body.door != 'closed'" });
    await tab.getByText("Saved, with").waitFor({ state: "detached" });
    const after = await stored();
    for (const name of ["for", "targetCondition", "severity"]) assert.equal(after[name], before[name]);
    await room.send({ door: MARKUP });
    await table(tab, "Open alarms").getByText(`door = ${MARKUP}`).waitFor();
    await hub.call("DELETE", "/alarms/rules/door");
  },

  async "a phone shows the whole of a live event"({ tab }) {
    const body = JSON.stringify({ compressor: "running", temperature: 4.25, door: "closed" });
    await room.send(body);
    await tab.setViewportSize({ width: 390, height: 844 });
    try {
      await tab.go(`live?device=${ROOM}&last=100`);
      const cell = tab.getByRole("cell").filter({ hasText: body });
      const isClipped = (element) =>
        element.scrollWidth > element.clientWidth || element.scrollHeight > element.clientHeight;
      assert.equal(await cell.evaluate(isClipped), false);
      assert.equal(await tab.locator(".scroll").evaluate(isClipped), false);
      await audit(tab, "live on a phone");
    } finally {
      await tab.setViewportSize({ width: 1440, height: 900 });
    }
  },
};

module.exports = (story, world) => {
  for (const [name, run] of Object.entries(STORIES)) story(name, () => run(world()));
};
