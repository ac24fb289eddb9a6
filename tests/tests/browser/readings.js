// Stories of sources, readings and reports. `mixed_fleet.js` runs them.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { auditBothWidths, shows } = require("./browser");
const { command, fill, submit, submitRefused } = require("./dialog");
const { until } = require("./hub");

/**
 * @typedef {Awaited<ReturnType<typeof import("./browser").openTab>>} Tab
 * @typedef {import("playwright-core").Locator} Locator
 * @typedef {object} Scene
 * @property {import("./hub").Hub} hub
 * @property {Tab} tab
 * @property {(place: string) => Promise<void>} open
 * @property {(id: string, bodies: unknown[]) => Promise<{ send: (body: unknown) => Promise<unknown> }>} sender
 */

const MARKUP = "<img src=x onerror=alert(1)>";
const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const ENERGY = { unit: "kWh", decimals: 1, sources: [{ path: "log[*].kwh", time: "ts" }] };

/** @type {(time: number) => string} */
const iso = (time) => new Date(time).toISOString();
/** @type {(tab: Tab, name: string) => Locator} */
const region = (tab, name) => tab.getByRole("region", { name, exact: true });

/** @type {(tab: Tab, button: string) => Promise<{ name: string, lines: string[] }>} */
async function download(tab, button) {
  const [file] = await Promise.all([tab.waitForEvent("download"), tab.push(button)]);
  const text = fs.readFileSync(await file.path(), "utf8");
  assert.ok(text.startsWith("\ufeff"), "the file has no byte order mark");
  return { name: file.suggestedFilename(), lines: text.trim().split(/\r?\n/) };
}

/** @type {(tab: Tab, source?: number) => Promise<void>} */
async function editMeasurement(tab, source) {
  await tab.push("Edit", region(tab, "Measurements"));
  await tab.getByLabel("Unit", { exact: true }).waitFor();
  if (source !== undefined) await tab.getByLabel("Edit this source").nth(source).check();
}

/** @type {Record<string, (scene: Scene) => Promise<void>>} */
module.exports = {
  async "a report adds counters by tag and local day, marks incomplete rows, and is exported"({ hub, tab, ...scene }) {
    await scene.open("reports");
    await tab.sees("No measurements yet");
    await hub.call("PUT", "/measurements/energy", { ...ENERGY, max: 1000 });
    // Three days in Tokyo, which has no summer time. The meters rise by 1, 2 and 4 kWh an hour, until the last noon.
    const start = Math.floor(Date.now() / DAY - 5) * DAY - 9 * HOUR;
    const days = [0, 1, 2, 3].map((day) => iso(start + day * DAY + 9 * HOUR).slice(0, 10));
    for (const [index, site] of ["north", "north", MARKUP].entries()) {
      const log = Array.from({ length: 61 }, (_, hour) => ({ ts: iso(start + hour * HOUR), kwh: hour * 2 ** index }));
      await scene.sender(`meter-${index}`, [{ log }, { log }, { log: [{ ts: iso(start + 1000), kwh: 5000 }] }]);
      await hub.call("PATCH", `/twins/meter-${index}`, { tags: { site } });
    }

    await scene.open("reports");
    /** @type {(label: string) => Locator} */
    const field = (label) => tab.getByRole("main").getByLabel(label, { exact: true });
    const zone = await tab.evaluate(() => Intl.DateTimeFormat().resolvedOptions().timeZone);
    assert.equal(await field("Time zone").inputValue(), zone);
    await field("Aggregate").selectOption("increase");
    const typed = { "Group by": "site", From: days[0], Before: days[3], "Time zone": "Asia/Tokio" };
    for (const [label, text] of Object.entries(typed)) await field(label).fill(text);
    await tab.push("Show");
    await tab.getByRole("alert").getByText("Asia/Tokio").waitFor();
    await field("Time zone").fill("Asia/Tokyo");
    await tab.push("Show");
    await tab.reload();
    /** @type {(title: string) => Locator} */
    const column = (title) => region(tab, "Report").locator(`td[data-title="${title}"]`);
    await shows(column("Day"), days.slice(0, 3).flatMap((day) => [day, day]));
    await shows(column("site"), [MARKUP, "north", MARKUP, "north", MARKUP, "north"]);
    await shows(column("Increase of a counter"), [96, 72, 96, 72, 48, 36].map((kwh) => `${kwh}.0\u00a0kWh`));
    await shows(column("State"), [...Array(4).fill("Complete"), "Incomplete", "Incomplete"]);
    await tab.locator(".notice.warn").getByText("Invalid readings are left out: 3").waitFor();
    await shows(tab.locator(".legend > span"), [`${MARKUP} 48.0\u00a0kWh`, "north 36.0\u00a0kWh"]);
    await tab.getByRole("slider").press("Home");
    await shows(tab.locator(".readout"), [`${MARKUP} · ${days[0]}`]);
    assert.equal(await tab.locator("img").count(), 0);
    await auditBothWidths(tab, "a report");

    const { name, lines } = await download(tab, "Export CSV");
    assert.equal(name, `energy-increase-${days[0]}-to-${days[3]}.csv`);
    const options = `--aggregate increase --by site --step 1d --from ${days[0]} --to ${days[3]} --time-zone Asia/Tokyo`;
    assert.equal(lines.join("\r\n"), await hub.roost("report", "energy", ...options.split(" "), "--spreadsheet"));

    await field("Step").selectOption("1h");
    await field("Devices").fill("tags.site = 'north'");
    await tab.push("Show");
    await shows(column("Hour").first(), [`${days[0]} 00:00 UTC+09:00`]);
    await tab.push("Next");
    await shows(column("Hour").first(), [`${days[2]} 02:00 UTC+09:00`]);
    const plot = tab.locator(".plot");
    const { width = 0 } = (await plot.boundingBox()) ?? {};
    await plot.dragTo(plot, { sourcePosition: { x: width * 0.5, y: 20 }, targetPosition: { x: width * 0.6, y: 20 } });
    await shows(column("Increase of a counter"), Array(24).fill("3.0\u00a0kWh"));
    assert.deepEqual([await field("From").inputValue(), await field("Before").inputValue()], days.slice(1, 3));
  },

  async "a chart has a logger's own times, and its export has each reading once"({ hub, tab, open, sender }) {
    await hub.call("PUT", "/measurements/energy", ENERGY);
    const start = Math.floor(Date.now() / HOUR - 10) * HOUR + 33 * 60_000 + 27_000;
    /** @type {(first: number, length: number, offset?: number) => { log: object[] }} */
    const batch = (first, length, offset = 0) => ({
      log: Array.from({ length }, (_, n) => ({ ts: (start + (first + n) * 1000) / 1000, kwh: first + n + offset })),
    });
    await sender("sparse", [batch(0, 1), batch(3600, 2), batch(7200, 1)]);
    await open("devices/sparse/telemetry?since=24h");
    await tab.getByRole("img", { name: /^energy: from/ }).waitFor();
    await tab.getByRole("slider", { name: "Points of energy" }).press("Home");
    await tab.locator(".readout").getByText(/:\d3:27/).waitFor();
    await tab.getByRole("slider", { name: "Points of energy" }).press("ArrowRight");
    await tab.locator(".readout").getByText(/:\d3:27\S+ to .*:\d3:28.* mean of 2/).waitFor();
    await auditBothWidths(tab, "a logger's chart");

    // The repeats are on another page than their first arrivals, and have other values.
    const later = [0, 1, 2, 3, 4].map((part) => batch(100 + 2100 * part, 2100));
    await sender("dense", [batch(0, 100), ...later, batch(0, 100, 0.5)]);
    await open(`devices/dense/telemetry?from=${iso(start + 50_000)}&to=${iso(start + 4 * HOUR)}`);
    const { name, lines } = await download(tab, "Export readings");
    assert.deepEqual([name, lines[0]], ["dense-energy.csv", "deviceId,sensor,time,energy (kWh)"]);
    assert.deepEqual(
      lines.slice(1).map((line) => Number(line.split(",")[3])),
      Array.from({ length: 10_550 }, (_, n) => n + 50),
    );

    const range = `from=${iso(start)}&to=${iso(start + 2000)}`;
    await open(`fleet?selected=dense%20sparse&compare=measurement('energy')&${range}`);
    const compared = (await download(tab, "Export readings")).lines.slice(1);
    const [first, second] = [start, start + 1000].map((time) => iso(time).replace("Z", "0000Z"));
    assert.deepEqual(compared.sort(), [`dense,,${first},0.0`, `dense,,${second},1.0`, `sparse,,${first},0.0`]);
    await open("fleet?selected=tasmota-1&compare=tele/{deviceId}/STATE.UptimeSec");
    const fields = (await download(tab, "Export readings")).lines.slice(1);
    assert.deepEqual(fields.map((line) => line.split(",")[3]), ["0", "300", "600"]);

    // More messages than the latest page, all of which arrive long after their readings.
    await sender("backlog", Array.from({ length: 101 }, (_, n) => batch(n, 1)));
    await open("devices/backlog/telemetry");
    await tab.getByRole("img", { name: /^energy: from 0\.0.kWh to 100\.0/ }).waitFor();
  },

  async "a source's condition, formula, name and zone are edited and kept"({ hub, tab, open, sender }) {
    const Time = iso(Date.now() - DAY).slice(0, 19);
    await sender("strip", [{ Time, Load: [100, 200], Total: 0.3, on: true }]);
    const total = { path: "Total", name: "all", when: "$body.on = true", value: "$value * 1000" };
    const sources = [{ path: "Load[{sensor}]", time: "Time" }, { ...total, time: "Time", timeZone: "Europe/Berlin" }];
    await hub.call("PUT", "/measurements/watts", { unit: "W", sources });
    await open("devices/strip/telemetry");
    await shows(tab.locator(".charts .stat > .soft:not([title], .readout)"), ["watts", "on"]);

    await open("fleet");
    await editMeasurement(tab, 0);
    await tab.push("Dry run");
    await tab.locator(".notice.warn").getByText("Load[{sensor}] has times without a zone").waitFor();
    await shows(region(tab, "Preview").locator("[data-title=Clock]"), ["Own times", "Own times"]);
    await auditBothWidths(tab, "the warnings of a source");
    const zone = "Zone of times without an offset";
    await submitRefused(tab, "Dry run", { [zone]: "Berlin" }, zone);
    await fill(tab, { [zone]: "Europe/Berlin", "Only when": "$value > 0", "Computed value": "$value * 2" });
    await fill(tab, { "Fixed part of the sensor's name": "socket" });
    await tab.push("Dry run");
    await submit(tab, "Save");
    const edited = { ...sources[0], timeZone: "Europe/Berlin", when: "$value > 0", value: "$value * 2", name: "socket" };
    assert.deepEqual((await hub.call("GET", "/measurements/watts")).sources, [edited, sources[1]]);

    await editMeasurement(tab, 1);
    await fill(tab, { "Only when": "" });
    await tab.push("Dry run");
    await submit(tab, "Save");
    const { when: _, ...unconditional } = sources[1];
    assert.deepEqual((await hub.call("GET", "/measurements/watts")).sources, [edited, unconditional]);
  },

  async "a measurement in use changes only with consent, and its alarms keep their unit"({ hub, tab, open, sender }) {
    const stored = { name: "heat", unit: "°C", decimals: 1, max: 100, sources: [{ path: "probes.{sensor}" }] };
    await hub.call("PUT", "/measurements/heat", stored);
    await hub.call("PUT", "/alarms/rules/hot", { raiseWhen: "measurement('heat') > 24" });
    const oven = await sender("oven", [{ probes: { front: 30 } }]);
    await until("the alarm", async () => (await hub.call("GET", "/alarms?rule=hot")).alarms.length);
    await oven.send({ probes: { front: 850 } });
    await open("fleet?q=oven&fields=measurement('heat')");
    const mark = tab.row("oven").getByText("A newer reading is invalid");
    assert.match((await mark.getAttribute("title")) ?? "", /^At .*, heat .*100/);
    await auditBothWidths(tab, "an invalid reading");

    await open("fleet?q=oven&selected=oven/frant");
    await tab.push("Mute");
    await submit(tab, "Mute");
    await tab.getByRole("status").getByText("did you mean front?").waitFor();

    const relabel = "Change the unit, although nothing is converted";
    const force = "Change the readings, although they are in use";
    await editMeasurement(tab);
    await fill(tab, { Unit: "°F", "Highest valid value": "20" });
    await tab.push("Dry run");
    await submitRefused(tab, "Save", {}, relabel);
    await tab.getByRole("alert").getByText(/is read in °C by alarm rule hot/).waitFor();
    await fill(tab, { [relabel]: true });
    await tab.push("Dry run");
    await submitRefused(tab, "Save", {}, force);
    await tab.getByRole("alert").getByText(/would change for alarm rule hot.*The rule hot has 1 open alarm/).waitFor();
    await auditBothWidths(tab, "a refused change");
    assert.deepEqual(await hub.call("GET", "/measurements/heat"), stored);
    await fill(tab, { [force]: true });
    assert.match(await command(tab), / --relabel --force$/);
    await tab.push("Dry run");
    await submit(tab, "Save");
    assert.deepEqual(await hub.call("GET", "/measurements/heat"), { ...stored, unit: "°F", max: 20 });

    await open("devices/oven/alarms");
    await shows(region(tab, "Past alarms").locator("[data-title=Cause]"), ["heat = 30.0\u00a0°C"]);
    await shows(region(tab, "Past alarms").locator("[data-title=End]"), ["The measurement or a decoder was changed"]);
  },

  async "an endpoint's readings are set, kept and removed"({ hub, tab, open }) {
    for (const name of ["energy", "heat"]) await hub.call("PUT", `/measurements/${name}`, ENERGY);
    /** @type {() => Promise<string[] | undefined>} */
    const readings = async () => (await hub.call("GET", "/admin/routing")).endpoints.http[0].readings;
    await open("routes");
    await tab.push("New endpoint");
    // No route names it, so it gets no request.
    const endpoint = { Name: "billing", URL: `https://${hub.host}/hook`, Readings: "energie" };
    await submitRefused(tab, "Create", endpoint, "Readings");
    await fill(tab, { Readings: "energy, heat" });
    assert.match(await command(tab), / --readings energy,heat$/);
    await submit(tab, "Create");
    await tab.push("Edit", tab.row("billing"));
    assert.equal(await tab.getByLabel("Readings", { exact: true }).inputValue(), "energy, heat");
    await submit(tab, "Save", { URL: `${endpoint.URL}/2` });
    assert.deepEqual(await readings(), ["energy", "heat"]);
    await tab.push("Edit", tab.row("billing"));
    await submit(tab, "Save", { Readings: "" });
    assert.equal(await readings(), undefined);
  },

  async "a measurement is kept from its form, and charts a year"({ hub, tab, ...scene }) {
    await hub.call("PUT", "/measurements/gas", { unit: "m³", sources: [{ path: "days[*].gas", time: "ts" }] });
    const days = Array.from({ length: 300 }, (_, day) => ({ ts: iso(Date.now() - (300 - day) * DAY), gas: 7 + day }));
    await scene.sender("gas-meter", [{ days }]);
    /** @type {(period: string) => Promise<void>} */
    const keep = async (period) => {
      await scene.open("fleet");
      await tab.push("Edit", region(tab, "Measurements").getByRole("row").filter({ hasText: "days[*].gas" }));
      await fill(tab, { "Keep for": period });
      await tab.push("Dry run");
    };
    await keep("730d");
    await submit(tab, "Save");
    await region(tab, "Measurements").getByText("730days").waitFor();
    await until("the summaries", async () => (await hub.call("GET", "/measurements/gas/summaries")).oldest);

    await scene.open("devices/gas-meter/telemetry");
    await tab.getByRole("link", { name: "1 year" }).click();
    // The chart of the latest messages stays until the year has loaded.
    await until("the first day", async () => {
      await tab.getByRole("slider").press("Home");
      return tab.getByRole("main").getByText(/^7(\.5)?\sm³/).isVisible();
    });
    await auditBothWidths(tab, "a year of a kept measurement");

    const consent = "Make this change, although the measurement is kept";
    await keep("");
    await submitRefused(tab, "Save", {}, consent);
    await tab.getByRole("alert").getByText(/would delete all its summaries/).waitFor();
    await fill(tab, { [consent]: true });
    await tab.push("Dry run");
    await submit(tab, "Save");
    assert.equal((await hub.call("GET", "/measurements/gas")).keep, undefined);
  },
};
