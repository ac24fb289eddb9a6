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
  await tab.getByRole("link", { name: "fw-3.0", exact: true }).click();
  await tab.sees("Retried as");
  await tab.sees("1 succeeded on retry");
  assert.equal(await tab.getByRole("button", { name: "Retry" }).count(), 0);
  await tab.getByRole("link", { name: "fw-3.0-retry", exact: true }).waitFor();
  const [original, retry] = await Promise.all(
    ["fw-3.0", "fw-3.0-retry"].map((id) => hub.call("POST", `/jobs/v2/${id}/cancel`)),
  );
  assert.deepEqual([retry.retryOf, retry.deviceJobStatistics.deviceCount], ["fw-3.0", 1]);
  for (const name of ["updateTwin", "rollout"]) assert.deepEqual(retry[name], original[name]);

  // A rollout halts only if a device is left for it to spare.
  const all = [...IDS, "retried-2"];
  await hub.register("retried-2");
  devices.push(await hub.connect("retried-2"));
  for (const device of devices) device.apply = () => ({ fw: { state: "broken", error: "full. disk: sda" } });
  await hub.call("PUT", "/jobs/v2/fw-3.1", {
    type: "scheduleUpdateTwin",
    deviceIds: all,
    updateTwin: { properties: { desired: { fw: { version: "3.1" } } } },
    rollout: {
      waves: ["2", "100%"],
      succeedWhen: "properties.reported.fw.state = 'done'",
      failWhen: "properties.reported.fw.state = 'broken'",
      abort: { failedPercent: 60, minDevices: 2, action: "pause" },
    },
  });
  await tab.go("jobs/fw-3.1");
  // Devices with the same error share a line.
  await tab.sees(/^retried-\w+, retried-\w+: reported .*"full\. disk: sda"/);
  await hub.call("POST", "/jobs/v2/fw-3.1/cancel");
  for (const id of all) await hub.call("DELETE", `/devices/${id}`, undefined, { "if-match": "*" });
}

module.exports = (story, world) => {
  story("a failed rollout shows its rules and what a device reported, and is retried", () =>
    retryFailedRollout(world()),
  );
};
