// What the dashboard changes, states and downloads, on a hub of its own. Each story has its own devices.
"use strict";

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { setUp } = require("./setup");

/**
 * @typedef {import("playwright-core").Locator} Locator
 * @typedef {import("./hub").Hub} Hub
 * @typedef {object} Scene
 * @property {Hub} hub
 * @property {Awaited<ReturnType<typeof import("./browser").openTab>>} tab
 * @property {Locator} dialog
 * @property {import("node:test").TestContext} context
 * @property {(name: string) => Locator} region
 * @property {(place: string) => Promise<void>} open
 * @property {(id: string, bodies: unknown[]) => ReturnType<Hub["connect"]>} sender
 * @typedef {Record<string, (scene: Scene) => Promise<void>>} Stories
 */

const HOST = "127.0.84.121";
/** The last story freezes nodes. */
const GROUPS = ["./selections", "./conflicts", "./refusals", "./downloads", "./statements"];

let hub, tab;

const region = (name) => tab.getByRole("region", { name, exact: true });

/** Opens a page by way of another, so that nothing of the previous one is mistaken for it. */
async function open(place) {
  await tab.go("tunnels");
  await tab.getByRole("heading", { name: "Tunnels", level: 1 }).waitFor();
  await tab.go(place);
}

/** Registers a device that sends `bodies`, and returns its client. */
async function sender(id, bodies) {
  await hub.register(id);
  const client = await hub.connect(id);
  for (const body of bodies) await client.send(body);
  return client;
}

// This zone has daylight saving time.
setUp(HOST, (started) => ({ hub, tab } = started), { timezoneId: "America/New_York" });

async function deleteRulesAndMeasurements() {
  for (const route of ["/alarms/rules", "/measurements"]) {
    for (const { name } of await hub.call("GET", route)) await hub.call("DELETE", `${route}/${name}`);
  }
}

for (const [name, run] of GROUPS.flatMap((group) => Object.entries(require(group)))) {
  test(name, async (context) => {
    await deleteRulesAndMeasurements();
    await run({ hub, tab, dialog: tab.getByRole("dialog"), context, region, open, sender });
    assert.deepEqual(tab.faults.splice(0), []);
  });
}
