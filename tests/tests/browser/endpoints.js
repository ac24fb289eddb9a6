// An endpoint of every kind is created by its form, and delivers to its server, on a hub of its own.
"use strict";

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { fill, submit } = require("./dialog");
const { SERVERS } = require("./endpoint_servers");
const { until } = require("./hub");
const { setUp } = require("./setup");

const HOST = "127.0.84.141";

let hub, tab;

setUp(HOST, async (started) => {
  ({ hub, tab } = started);
  await hub.call("PUT", "/alarms/rules/too-warm", { raiseWhen: "$body.temperature > 8" });
  await tab.getByRole("link", { name: "Routes", exact: true }).click();
});

async function createEndpoint(kind, name, settings) {
  const dialog = tab.getByRole("dialog");
  await tab.push("New endpoint");
  await fill(tab, { Name: name, Kind: kind });
  await dialog.getByText("More options").click();
  for (const [setting, value] of Object.entries(settings)) {
    const field = dialog.locator(`[name=${setting}]`);
    const type = await field.evaluate((element) => element.type);
    if (type === "file") await field.setInputFiles({ name: "file.pem", mimeType: "text/plain", buffer: Buffer.from(value) });
    else if (type === "select-one") await field.selectOption(value);
    else await field.fill(`${value}`);
  }
  await submit(tab, "Create");
}

for (const [kind, start] of Object.entries(SERVERS)) {
  test(`an endpoint of the kind ${kind} is created by its form, and delivers`, async (context) => {
    context.after(async () => {
      await hub.call("PUT", "/admin/routing", {});
      await tab.reload();
    });
    const [name, device] = [`to-${kind}`, `fridge-${kind}`];
    const server = await start(context, hub);
    await createEndpoint(kind, name, server.settings);
    await tab.push("New route");
    await submit(tab, "Create", { Name: name, Endpoint: name });

    await hub.register(device);
    await (await hub.connect(device)).send({ temperature: 21.5, sender: device });
    await until(`a delivery to ${name}`, async () => JSON.stringify(await server.read()).includes(device));
    await tab.getByRole("region", { name: "Endpoints", exact: true }).getByText(/^healthy$/i).waitFor();
    assert.deepEqual(tab.faults.splice(0), []);
  });
}

test("every kind of the form has a server in these tests", async () => {
  await tab.push("New endpoint");
  const choice = tab.getByRole("dialog").getByLabel("Kind", { exact: true });
  const kinds = await choice.evaluate(({ options }) => Array.from(options, ({ value }) => value));
  assert.deepEqual(kinds.sort(), Object.keys(SERVERS).sort());
});
