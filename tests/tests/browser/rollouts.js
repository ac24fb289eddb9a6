// The story of a rollout that fails and is retried. `stories.js` runs it, signed in as the owner.
"use strict";

const assert = require("node:assert/strict");
const { audit } = require("./browser");

const LONGEST_ID = "retried-".padEnd(128, "x");
const IDS = ["retried-1", LONGEST_ID];
const SUCCEED_WHEN = "properties.reported.fw.version = '3.0'";

async function auditOnPhoneToo(tab, name) {
  for (const width of [390, 1440]) {
    await tab.setViewportSize({ width, height: 900 });
    await audit(tab, `${name} at ${width} px`);
  }
}

async function retryFailedRollout({ hub, tab }) {
  const devices = [];
  for (const id of IDS) {
    await hub.register(id);
    devices.push(await hub.connect(id));
  }
  devices[1].apply = () => ({ fw: { version: "2.0", state: "failed", error: "<b>no space</b> left" } });
  await hub.call("PUT", "/jobs/v2/fw-3.0", {
    type: "scheduleUpdateTwin",
    deviceIds: IDS,
    updateTwin: { properties: { desired: { fw: { version: "3.0", state: "installed" } } } },
    rollout: {
      waves: ["2", "100%"],
      soakSeconds: 5400,
      succeedWhen: SUCCEED_WHEN,
      failWhen: "properties.reported.fw.state = 'failed' OR connectionState = 'Disconnected'",
    },
  });
  await tab.go("jobs/fw-3.0");
  await tab.sees(SUCCEED_WHEN);
  await tab.sees("1 h 30 min");
  await tab.sees("Soak time left");
  await tab.row(LONGEST_ID).getByText('fw.state = "failed", fw.error = "<b>no space</b> left"').waitFor();
  await auditOnPhoneToo(tab, "a failed rollout");
  assert.match(await hub.roost("job", "devices", "fw-3.0"), /retried-1 +completed.*\nretried-x+ +failed.*no space/);

  devices[1].apply = undefined;
  await tab.push("Retry");
  await tab.sees("This affects 1 device");
  await tab.sees("roost job retry fw-3.0 fw-3.0-retry");
  await tab.push("Retry", tab.getByRole("dialog"));
  await tab.getByRole("heading", { name: "fw-3.0-retry" }).waitFor();
  await tab.row(LONGEST_ID).getByText("Completed").waitFor();
  assert.equal(await tab.getByRole("button", { name: "Retry" }).count(), 0);
  const [original, retry] = await Promise.all(
    ["fw-3.0", "fw-3.0-retry"].map((id) => hub.call("POST", `/jobs/v2/${id}/cancel`)),
  );
  assert.deepEqual([retry.retryOf, retry.deviceJobStatistics.deviceCount], ["fw-3.0", 1]);
  for (const name of ["updateTwin", "rollout"]) assert.deepEqual(retry[name], original[name]);
  for (const id of IDS) await hub.call("DELETE", `/devices/${id}`, undefined, { "if-match": "*" });
}

module.exports = (story, world) => {
  story("a failed rollout shows its rules and what a device reported, and is retried", () =>
    retryFailedRollout(world()),
  );
};
