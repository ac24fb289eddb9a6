// Every page, tab and dialog with long values, at the widths of a laptop and of a phone, on a hub of its own.
"use strict";

const assert = require("node:assert/strict");
const { after, test } = require("node:test");
const { Inspector, LAPTOP, PHONE } = require("./inspector");
const { layoutFaults } = require("./layout_faults");
const { DEVICE, fillHub, JOB, NAME, PLUG } = require("./layout_values");
const { IdentityProvider } = require("./provider");
const { setUp } = require("./setup");

const HOST = "127.0.84.131";
/** The pages that the menu and the tabs do not lead to. */
const FURTHER_PAGES = [
  `devices/${DEVICE}`,
  `devices/${DEVICE}?module=${NAME}`,
  `devices/${PLUG}/mqtt`,
  `devices/${PLUG}/telemetry`,
  `jobs/${JOB}`,
  "reports?measurement=evaporator_outlet_temperature&by=site",
  `queries?q=${encodeURIComponent("SELECT deviceId, tags.site, properties.reported FROM devices")}`,
];

let provider, browser, tab, inspector;

async function prepare({ hub, ...started }) {
  ({ browser, tab } = started);
  provider = await IdentityProvider.start(hub.folder, "127.0.84.140", [hub.url]);
  await fillHub(hub, provider);
  inspector = new Inspector(tab, (title) => title.replace(PLUG, DEVICE));
}

setUp(HOST, prepare, { viewport: LAPTOP });
after(() => provider?.stop());

test("the check finds overlaps, text outside its cell and sideways scrolling, but accepts text that is cut", async () => {
  const sample = await (await browser.newContext({ viewport: PHONE })).newPage();
  const faultsOf = (html) => sample.setContent(`<!doctype html>${html}`).then(() => layoutFaults(sample));
  const row = (style) => `<table><tr><td style="max-width: 40px; ${style}">0004a30b001c0530<td>next</table>`;
  assert.deepEqual(await faultsOf(row("")), ['"0004a30b001c0530" leaves its td', '"0004a30b001c0530" overlaps "next"']);
  assert.deepEqual(await faultsOf(row("overflow: hidden")), []);
  const wide = (tag) => `<div class="scroll" style="overflow: auto"><${tag} style="width: 900px; height: 9px"></${tag}></div>`;
  assert.deepEqual(await faultsOf(wide("p")), ["div.scroll scrolls sideways"]);
  assert.deepEqual(await faultsOf(wide("table")), []);
  await sample.context().close();
});

test("an endpoint's address stays readable beside its buttons", async () => {
  await inspector.open("routes");
  const table = tab.getByRole("region", { name: "Endpoints", exact: true });
  const address = table.locator("[data-title=Address]").first();
  await address.getByText("/v2/telemetry").waitFor();
  const { width } = await address.boundingBox();
  assert.ok(width >= 150, `${width} px`);
  for (const part of [table, address]) assert.ok(await part.evaluate((it) => it.scrollWidth <= it.clientWidth), `${part}`);
});

test("long values stay in their cells on every page and in every dialog", async () => {
  const places = new Set([...(await inspector.links("aside nav a[href^='#/']")), ...FURTHER_PAGES]);
  const faults = [];
  for (const place of places) {
    await inspector.open(place);
    // A module's tabs and a second device's are the same pages again.
    if (!place.includes("module=") && !place.includes(PLUG))
      for (const link of await inspector.links("main .tabs a:not([aria-current=true])")) places.add(link);
    faults.push(...(await inspector.inspectPage(place)));
  }
  await tab.push("Manual");
  await tab.getByRole("dialog").getByRole("link").first().waitFor();
  faults.push(...(await inspector.inspect("the manual", "dialog")));
  assert.deepEqual([...faults, ...tab.faults], []);
  assert.ok(places.has(`devices/${DEVICE}/twin`), `${[...places]}`);
  for (const title of ["New endpoint", "Grant a role", "Add a device", `Edit ${DEVICE}`])
    assert.ok(inspector.dialogTitles.has(title), title);
});
