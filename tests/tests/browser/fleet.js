// A first device and a first fleet, on an empty hub without a CA. The stories run in order.
"use strict";

const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { promisify } = require("node:util");
const { audit, launch, openTab } = require("./browser");
const { submit } = require("./dialog");
const { Hub, KEY, TIMEOUT_MS, until } = require("./hub");

const [binary, folder, python] = process.argv.slice(2);
const HOST = "127.0.84.101";
/** Every punctuation mark that a new id may have, at the greatest length. */
const ODD_ID = "-a.%41_*?!(),:=@$HOME';b=".padEnd(128, "W");
const FLEET = 120;
const PROGRAMS = {
  Python: [python, "device.py"],
  "Node.js": [process.execPath, "device.cjs"],
  mosquitto_pub: ["sh", "device.sh"],
};

let hub, browser, tab;

const run = (program, words) =>
  promisify(execFile)(program, words, { cwd: path.join(folder, "device"), env: hub.environment, timeout: TIMEOUT_MS });
const inFolder = (name) => path.join(folder, "device", name);
const route = (id) => `devices/${encodeURIComponent(id)}`;

before(async () => {
  hub = await Hub.start(binary, folder, HOST);
  fs.rmSync(inFolder(""), { recursive: true, force: true });
  fs.mkdirSync(inFolder(""));
  browser = await launch();
  tab = await openTab(browser, { permissions: ["clipboard-read", "clipboard-write"] });
  // Leaving the import form asks whether to discard it.
  tab.on("dialog", (question) => question.accept());
  await tab.goto(hub.printed.match(/http:\S+#sr=\S+/)[0]);
  await tab.sees("This hub has no devices yet");
});

after(async () => {
  await browser?.close();
  await hub?.stop();
});

function story(name, steps) {
  test(name, async () => {
    await steps();
    assert.deepEqual(tab.faults.splice(0), []);
  });
}

async function download(button) {
  const [file] = await Promise.all([tab.waitForEvent("download"), tab.push(button)]);
  return { name: file.suggestedFilename(), buffer: fs.readFileSync(await file.path()) };
}

async function copy(button) {
  await tab.evaluate(() => navigator.clipboard.writeText(""));
  await tab.push(button);
  return until("the clipboard", () => tab.evaluate(() => navigator.clipboard.readText()));
}

async function openPanel(id) {
  await tab.go(`${route(id)}/connect`);
  await tab.getByRole("heading", { name: id, exact: true }).waitFor();
  await tab.sees("Waiting for the first message");
}

/** Runs the panel's code in one language, and waits until the hub has stored its message. */
async function runSnippet(id, language, edit = (code) => code) {
  const stored = async () => (await hub.call("GET", `/${route(id)}/telemetry`)).events.length;
  const earlier = await stored();
  await tab.getByRole("link", { name: language, exact: true }).click();
  await tab.locator("[aria-current=true]", { hasText: language }).waitFor();
  const [program, file] = PROGRAMS[language];
  fs.writeFileSync(inFolder(file), edit(await copy("Copy code")));
  await run(program, [file]);
  await until(`the message of ${language}`, async () => (await stored()) > earlier);
  await tab.sees("A message has arrived");
  await tab.locator(".notice").getByText("21.5").waitFor();
}

async function auditBothWidths(name) {
  for (const width of [390, 1440]) {
    await tab.setViewportSize({ width, height: 900 });
    await audit(tab, `${name} at ${width} px`);
  }
}

async function dryRun(buffer) {
  await tab.go("devices");
  await tab.push("Import");
  await tab.getByLabel("File", { exact: true }).setInputFiles({ name: "devices.csv", mimeType: "text/csv", buffer });
  await tab.push("Dry run");
}

async function confirmImport(result) {
  await tab.push("Import", tab.getByRole("dialog"));
  await tab.sees(result);
  await tab.push("Close");
}

async function leaveImport() {
  await tab.push("Back");
  await tab.getByRole("dialog").waitFor({ state: "hidden" });
}

const listedIds = () => tab.getByRole("region", { name: "Devices" }).locator("tbody a").allTextContents();

story("the panel's code connects a first device, whatever its id", async () => {
  await tab.go("devices");
  await tab.push("Add device");
  await tab.getByLabel("Device id").fill(ODD_ID);
  await tab.push("Add", tab.getByRole("dialog"));
  await tab.getByRole("link", { name: "Get the code to connect it" }).click();
  await tab.sees("Waiting for the first message");
  await tab.sees("8883");
  const ca = await download("Download CA");
  fs.writeFileSync(inFolder(ca.name), ca.buffer);
  await auditBothWidths("Connect");
  for (const language of Object.keys(PROGRAMS)) await runSnippet(ODD_ID, language);
  await audit(tab, "Connect with a message");

  const authorization = await copy("Copy token");
  await hub.call("POST", `/${route(ODD_ID)}/messages/events`, {}, { authorization });
  const guide = await tab.getByRole("link", { name: "Read the manual" }).getAttribute("href");
  assert.match(await (await tab.request.get(hub.url + guide)).text(), /^# Devices and modules/);
});

story("the panel shows a key only on request, and only to those who may read it", async () => {
  await hub.register("keyed");
  await openPanel("keyed");
  assert.ok(!(await tab.content()).includes(KEY));
  await tab.push("Show key");
  await tab.sees(`symmetric_key="${KEY}"`);
  await tab.push("Hide key");
  await tab.sees('symmetric_key="DEVICE_KEY"');

  const reader = await openTab(browser);
  await reader.goto(`${hub.url}/#/devices/keyed/connect`);
  await reader.getByLabel("Connection string").fill(hub.connectionString("registryRead"));
  await reader.push("Sign in");
  await reader.sees("You may not read keys");
  assert.equal(await reader.getByRole("button", { name: /Show key|Copy token/ }).count(), 0);
  assert.deepEqual(reader.faults, []);
  await reader.context().close();
});

story("a device that needs a CA is warned of until the hub has a verified one, and then connects", async () => {
  const create = async (id) => (await run(binary, ["device", "create", id, "--x509-ca"])).stderr;
  assert.match(await create("early"), /warning: .*the hub has no CA/);
  assert.equal((await run(binary, ["device", "create", "with-keys"])).stderr, "");
  await tab.go("devices");
  await tab.push("Add device");
  await tab.getByLabel("Device id").fill("signed");
  await tab.getByLabel("Credential").selectOption("certificateAuthority");
  await tab.getByRole("dialog").getByText("This hub has no CA").waitFor();
  await tab.push("Add", tab.getByRole("dialog"));
  await tab.locator("main .notice").getByText("This hub has no CA").waitFor();

  await run(binary, ["pki", "device-ca", "--pki", "pki"]);
  await run(binary, ["ca", "add", "factory", "pki/ca.pem"]);
  assert.match(await create("unverified"), /no CA of the hub is verified/);
  const warning = tab.getByText("No CA of this hub is verified");
  await warning.waitFor();
  await run(binary, ["ca", "verify", "factory", "--pki", "pki"]);
  await warning.waitFor({ state: "hidden" });
  assert.equal(await create("late"), "");

  await run(binary, ["pki", "device-cert", "signed", "--pki", "pki"]);
  for (const end of [".pem", "-key.pem"]) fs.copyFileSync(inFolder(`pki/signed${end}`), inFolder(`device${end}`));
  await openPanel("signed");
  for (const language of Object.keys(PROGRAMS)) await runSnippet("signed", language);
});

story("a plain MQTT device gets a command with a topic of its profile", async () => {
  const password = "a-long-enough-password";
  await hub.register("plug@hall");
  await hub.call("PUT", `/${route("plug@hall")}/mqtt`, { profile: "tasmota", primaryPassword: password });
  await openPanel("plug@hall");
  await runSnippet("plug@hall", "mosquitto_pub", (code) => code.replace("PASSWORD", password));
});

story("a spreadsheet with tag columns imports in the dashboard as it does in the command", async () => {
  await hub.call("PUT", "/devices/pump-000", { status: "disabled", statusReason: "stolen" });
  const row = (_, number) => `pump-${`${number}`.padStart(3, "0")};${number % 2 ? "Köln" : "north"};007;${number}`;
  const rows = ["Device ID;site;tags.room.door;floor:json", ...Array.from({ length: FLEET }, row)];
  const table = `\ufeff${rows.join("\r\n")}\r\n`;
  await dryRun(Buffer.from(table, "latin1").subarray(1));
  await tab.sees("is not UTF-8");
  await leaveImport();
  await dryRun(Buffer.from("id,stauts\npump-000,enabled\n"));
  await tab.sees("may be a misspelling of status");
  await leaveImport();

  await dryRun(Buffer.from(table));
  await tab.sees(`${FLEET - 1} to create, 1 to update, 0 to delete, 0 unchanged, 0 would fail`);
  await confirmImport(`${FLEET} lines imported, 0 failed`);
  const { tags } = await hub.call("GET", "/twins/pump-001");
  assert.deepEqual(tags, { site: "Köln", room: { door: "007" }, floor: 1 });
  assert.equal((await hub.call("GET", "/devices/pump-000")).status, "disabled");

  const unicodeText = Buffer.from(table.replaceAll(";", "\t"), "utf16le");
  const unchanged = `0 to create, 0 to update, 0 to delete, ${FLEET} unchanged, 0 would fail`;
  await dryRun(unicodeText);
  await tab.sees(unchanged);
  await leaveImport();
  fs.writeFileSync(inFolder("devices.txt"), unicodeText);
  assert.ok((await hub.roost("import", inFolder("devices.txt"), "--dry-run")).includes(unchanged));
});

story("numbers that are imported as text are pointed out, found, and sorted by value", async () => {
  const floors = ["1", "10", "2", "2.5", "-3"];
  const rows = floors.map((floor, n) => `flat-${n};${floor};00${n}`);
  await dryRun(Buffer.from(["id;tags.level;tags.serial", ...rows].join("\n")));
  await tab.sees("The numbers in tags.level will be stored as text");
  await confirmImport("5 lines imported, 0 failed");
  assert.deepEqual((await hub.call("GET", "/twins/flat-2")).tags, { level: "2", serial: "002" });
  const lists = (...numbers) =>
    until(`the flats ${numbers}`, async () => `${await listedIds()}` === `${numbers.map((n) => `flat-${n}`)}`);
  await tab.getByRole("searchbox").fill("tags.level > 1");
  await tab.sees("tags.level:json");
  await audit(tab, "numbers as text");
  await tab.getByRole("link", { name: "Search for the matching texts" }).click();
  await lists(1, 2, 3);
  await tab.push("Columns");
  await submit(tab, "Apply", { "Twin paths, one a line": "tags.level" });
  await tab.go("devices?q=flat-&sort=tags.level");
  await lists(4, 0, 2, 3, 1);
});

story("a filtered list is ordered by id across its pages, or says that it is not", async () => {
  const place = `devices?q=${encodeURIComponent("tags.room.door = '007'")}`;
  const isOrdered = async (page) =>
    (await page.getByRole("region", { name: "Devices" }).locator("tbody a").allTextContents())[49] === "pump-049";
  await tab.go(place);
  await until("the first 50 ids", () => isOrdered(tab));
  // This policy cannot read the size of the hub.
  const service = await openTab(browser);
  await service.goto(`${hub.url}/#/${place}`);
  await service.getByLabel("Connection string").fill(hub.connectionString("service"));
  await service.push("Sign in");
  await service.sees("This list is unordered");
  await service.getByRole("link", { name: "Order by id" }).click();
  await until("the first 50 ids", () => isOrdered(service));
  assert.deepEqual(service.faults, []);
  await service.context().close();
});

story("an error in a condition is located in what was typed", async () => {
  await tab.go("devices?filter=disabled");
  await tab.getByRole("searchbox").fill("site = 'hamburg'");
  await tab.sees(/^Column 1: .*site/);
  await tab.getByRole("searchbox").fill("tags.site =");
  await tab.sees("The condition is incomplete");
});

story("matches are counted, sorted across pages, and selected together", async () => {
  await tab.go("devices");
  await tab.push("Columns");
  await tab.getByLabel("Twin paths").fill("tags.floor\nproperties.reported.firmware");
  await tab.push("Apply");
  await tab.getByRole("dialog").waitFor({ state: "hidden" });
  await tab.getByRole("searchbox").fill("tags.site = 'Köln'");
  await tab.sees(`${FLEET / 2} devices found`);
  for (const [direction, first] of Object.entries({ ascending: "pump-001", descending: "pump-119" })) {
    await tab.getByRole("link", { name: "tags.floor" }).click();
    await tab.locator(`th[aria-sort=${direction}]`).waitFor();
    await until(`the ${direction} order`, async () => (await listedIds())[0] === first);
  }
  await tab.push("Next");
  await until("the last page", async () => (await listedIds()).at(-1) === "pump-001");

  await tab.push(`Select all ${FLEET / 2} matches`);
  await tab.sees(`${FLEET / 2} devices selected`);
  let [requests, release] = [0, undefined];
  const released = new Promise((resolve) => {
    release = resolve;
  });
  await tab.route("**/ui/api/devices/pump-*", async (request) => {
    requests++;
    await released;
    await request.continue();
  });
  await tab.push("Disable");
  await tab.push("Disable", tab.getByRole("dialog"));
  await until("the first requests", () => requests === 4);
  await tab.keyboard.press("Escape");
  await tab.sees(`Still running: Disable ${FLEET / 2} devices`);
  release();
  await tab.sees(`Stopped. Done for 4 of ${FLEET / 2} devices`);
  assert.equal((await hub.call("GET", "/devices/pump-119")).status, "enabled");

  await tab.push("Disable");
  await tab.push("Disable", tab.getByRole("dialog"));
  await tab.sees(`Disabled ${FLEET / 2} devices`);
  const query = "SELECT tags.site, COUNT() AS n FROM devices WHERE status = 'disabled' GROUP BY tags.site";
  const groups = await hub.call("POST", "/devices/query", { query });
  assert.deepEqual(Object.fromEntries(groups.map(({ site, n }) => [site, n])), { Köln: FLEET / 2, north: 1 });
  await tab.push("Clear");

  for (const title of ["Device", "State", "Since", "Last activity", "Last message", "Waiting"]) {
    await tab.getByRole("columnheader").getByRole("link", { name: title, exact: true }).click();
    await tab.locator("th[aria-sort]", { hasText: title }).waitFor();
  }
});

story("the longest id leaves room for the other columns", async () => {
  await tab.evaluate(() => localStorage.removeItem("columns"));
  await tab.go("devices");
  await tab.reload();
  await tab.row(ODD_ID).waitFor();
  for (const width of [390, 1440]) {
    await tab.setViewportSize({ width, height: 900 });
    const box = await tab.row(ODD_ID).getByRole("cell").last().boundingBox();
    assert.ok(box.x + box.width <= width, `the last column ends at ${box.x + box.width} of ${width} px`);
    await audit(tab, `devices at ${width} px`);
  }
});

story("an exported list imports again, and changes nothing", async () => {
  const texts = ["=1+1", "'=x", "'s-Hertogenbosch", "a;'-b;@c", "+49 30", "true", " padded ", "", 'two\n"lines"'];
  const tags = { ...Object.fromEntries(texts.map((text, n) => [`t${n}`, text])), floor: "2", on: true, none: {} };
  await hub.call("PATCH", "/twins/keyed", { tags });
  const [{ n }] = await hub.call("POST", "/devices/query", { query: "SELECT COUNT() AS n FROM devices" });
  const { buffer } = await download("Export CSV");
  assert.doesNotMatch(`${buffer}`, /(^|,)"?[=@]/m);
  await dryRun(buffer);
  await tab.sees(`0 to create, 0 to update, 0 to delete, ${n} unchanged, 0 would fail`);
  await hub.call("DELETE", "/devices/keyed", undefined, { "if-match": "*" });
  await confirmImport(`${n} lines imported, 0 failed`);
  assert.deepEqual((await hub.call("GET", "/twins/keyed")).tags, tags);
});
