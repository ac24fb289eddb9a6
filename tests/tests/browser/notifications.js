// Stories of averages, mails and mutes. `mixed_fleet.js` runs them.
"use strict";

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { auditBothWidths } = require("./browser");
const { command, fill, submit } = require("./dialog");
const { until } = require("./hub");

const SMTP_PORT = "2525";

async function startSmtp(host) {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "roost-mail-"));
  const script = path.join(__dirname, "../python/smtp_server.py");
  const server = spawn("/usr/bin/python3", [script, host, SMTP_PORT, "none", "", ""], { cwd });
  await once(server.stdout, "data");
  const inbox = path.join(cwd, "mail/new");
  return {
    has: (pattern) => fs.readdirSync(inbox).some((name) => pattern.test(fs.readFileSync(path.join(inbox, name), "utf8"))),
    stop() {
      server.kill();
      fs.rmSync(cwd, { recursive: true });
    },
  };
}

module.exports = {
  async "a chart leads to a mail when the average is too high"({ hub, tab, open, sender, host }) {
    const smtp = await startSmtp(host);
    try {
      await hub.call("PUT", "/measurements/flow", { unit: "°C", decimals: 1, sources: [{ path: "flow" }] });
      const pump = await sender("pump", [{ flow: 50 }]);
      await open("devices/pump/telemetry");
      await tab.push("Set threshold");
      await fill(tab, { Watch: { label: "The 15-minute average" }, Threshold: "55", Name: "hot-pump" });
      await fill(tab, { Notify: { label: "A new mail address" } });
      await fill(tab, { "Mail server": `smtp://${host}:${SMTP_PORT}?tls=none`, From: "roost@example.com", To: "ops" });
      assert.match(await command(tab), /avg\(.*flow.*15m.*\) > 55.*\nroost endpoint create mail .*\nroost route create hot-pump/);
      await auditBothWidths(tab, "an average with a mail");
      await tab.push("Create");
      await tab.getByRole("dialog").getByText(/is not a mail address/).waitFor();
      await submit(tab, "Create", { To: "ops@example.com" });
      await until("the test mail", () => smtp.has(/^Subject: .* Test$/m));
      await tab.sees("avg over 15m above 55 °C");

      await pump.send({ flow: 63 });
      await until("the alarm's mail", () => smtp.has(/^Subject: .* hot-pump: pump$/m));
      await open("alarms?rule=hot-pump");
      await tab.getByText("avg flow over 15m = 56.5").first().waitFor();
      await open("routes");
      await tab.push("Test", tab.row(/smtp:|Mail/).first());
      await tab.push("Test", tab.getByRole("dialog"));
      await tab.sees("Address: passed");
      await auditBothWidths(tab, "the test of an endpoint");
      await submit(tab, "Back");
    } finally {
      smtp.stop();
      await hub.roost("endpoint", "delete", "mail", "--force", "--yes");
    }
  },

  async "selecting all rows of a gateway mutes all of it, which its rows and its page show"({ hub, tab, open, sender }) {
    await hub.call("PUT", "/measurements/cold", { sources: [{ path: "shelves.{sensor}" }] });
    await sender("cellar", [{ shelves: { top: 4, low: 2 } }]);
    const fleet = "fleet?q=cellar&fields=measurement('cold')&selected=cellar/top";
    for (const [place, expected] of [
      [fleet, "roost alarm mute cellar --sensor top --for 1h"],
      [`${fleet} cellar/low`, "roost alarm mute cellar --for 1h"],
    ]) {
      await open(place);
      await tab.push("Mute");
      assert.equal(await command(tab), expected);
      await submit(tab, expected.includes("--sensor") ? "Back" : "Mute");
    }
    await tab.row("low").getByText("Muted", { exact: true }).waitFor();

    await open("devices?q=cellar");
    await tab.row("cellar").getByText("Muted", { exact: true }).waitFor();
    await open("devices/cellar");
    await tab.sees("Muted until");
    await tab.push("Unmute");
    await open("devices/cellar/alarms");
    await tab.push("Mute device");
    await fill(tab, { Duration: { label: "Each day or week" } });
    await fill(tab, { Days: "sat, sun", From: "22:00", To: "06:00", "Time zone": "Europe/Berlin" });
    assert.equal(await command(tab), "roost alarm mute cellar --days sat,sun --hours 22:00-06:00 --time-zone Europe/Berlin");
    await auditBothWidths(tab, "a recurring mute");
    await submit(tab, "Mute");
    await tab.sees("Every sat, sun from 22:00 to 06:00, Europe/Berlin");
    await auditBothWidths(tab, "a muted device");
  },
};
