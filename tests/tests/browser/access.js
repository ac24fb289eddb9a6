// The stories about CAs, derived keys and settings. stories.js runs them.
"use strict";

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { audit } = require("./browser");
const { fill, submit } = require("./dialog");
const { KEY } = require("./hub");

/** Registers an enrolled device over EST. */
async function requestCertificate(hub, id) {
  const words = `req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -outform DER -subj /CN=${id}`.split(" ");
  const csr = execFileSync("openssl", [...words, "-keyout", path.join(hub.folder, `${id}.key`)], { stdio: "pipe" });
  const headers = { authorization: `Basic ${btoa(`${id}:${KEY}`)}`, "content-type": "application/pkcs10" };
  const { status, text } = await hub.request("POST", "/.well-known/est/simpleenroll", csr.toString("base64"), headers);
  assert.equal(status, 200, text);
}

const STORIES = {
  async "a CA is added, verified and deleted"({ hub, tab }) {
    const pki = path.join(hub.folder, "access-pki");
    fs.rmSync(pki, { recursive: true, force: true });
    const route = "/admin/certificates/works";
    await hub.roost("pki", "device-ca", "--pki", pki);
    await tab.go("access");
    await tab.push("Add CA");
    await fill(tab, { Name: "works" });
    await tab.getByLabel("Certificate", { exact: true }).setInputFiles(path.join(pki, "ca.pem"));
    await tab.push("Add and continue");
    const code = await tab.locator(".secret pre").textContent();
    const proof = tab.getByLabel("Certificate for the code");
    await proof.setInputFiles(path.join(pki, "ca.pem"));
    await tab.push("Verify", tab.getByRole("dialog"));
    await proof.and(tab.locator("[aria-invalid=true]")).waitFor();
    await audit(tab, "a refused proof");
    await hub.roost("pki", "device-cert", code, "--pki", pki, "--out", path.join(pki, "proof"));
    const [file] = fs.readdirSync(path.join(pki, "proof")).filter((name) => !name.includes("key"));
    await proof.setInputFiles(path.join(pki, "proof", file));
    await submit(tab, "Verify");
    assert.equal((await hub.call("GET", route)).isVerified, true);

    await tab.push("Add CA");
    await fill(tab, { Name: "works" });
    await tab.getByLabel("Certificate", { exact: true }).setInputFiles(hub.manifest.ca);
    await tab.push("Add and continue");
    await tab.sees("exists already");
    await Promise.all([tab.waitForEvent("dialog").then((question) => question.accept()), tab.push("Back")]);
    await tab.push("Delete", tab.row("works"));
    await submit(tab, "Delete");
    assert.equal((await hub.request("GET", route)).status, 404);
  },

  async "the key of a device in a group is derived as by the command"({ hub, tab }) {
    await hub.roost("enrollment", "create", "assembly", "--group");
    await tab.go("enrollments");
    await tab.push("Device key", tab.row("assembly"));
    await fill(tab, { "Registration id": "Pump-9" });
    await tab.push("Show");
    await tab.sees(await hub.roost("enrollment", "derive-key", "assembly", "Pump-9"));
    await tab.sees(await hub.roost("enrollment", "derive-key", "assembly", "Pump-9", "--secondary"));
    await tab.push("Close");
    await hub.call("DELETE", "/enrollmentGroups/assembly");
  },

  async "every setting has its meaning, and is found by it"({ tab }) {
    await tab.go("settings?q=");
    await tab.sees("job_history_seconds");
    assert.equal(await tab.locator(".settings dd.soft:empty").count(), 0);
    await tab.getByRole("searchbox").fill("records are kept");
    await tab.getByText("max_active_jobs").waitFor({ state: "detached" });
    await tab.sees("30 days");
    await tab.sees("How long a job and its records are kept after its end. Default: 2592000.");
    await tab.push("Manual");
    const links = tab.getByRole("dialog").getByRole("link");
    await links.first().waitFor();
    for (const url of await links.evaluateAll((all) => all.map((link) => link.href))) {
      assert.match(await (await tab.request.get(url)).text(), /^# /, url);
    }
    await audit(tab, "manual");
    await tab.push("Close");
  },

  async "an enrollment keeps its issuing CA, and a device's certificates are revoked"({ hub, tab }) {
    const [id, route] = ["signed-1", "/enrollments/signed-1"];
    const edit = async (values) => {
      await tab.go("enrollments?tab=individual");
      await tab.push("Edit", tab.row(id));
      await submit(tab, "Save", values);
      return (await hub.call("GET", route)).certificateAuthorityName;
    };
    await hub.call("PUT", "/admin/certificates/signer/issuance", {});
    const attestation = { type: "symmetricKey", symmetricKey: { primaryKey: KEY, secondaryKey: KEY } };
    await hub.call("PUT", route, { registrationId: id, attestation });
    assert.equal(await edit({ "Issuing CA": "signer" }), "signer");
    assert.equal(await edit({ "Initial twin": '{"tags": {"line": 1}}' }), "signer");
    await requestCertificate(hub, id);
    assert.ok(!(await edit({ "Issuing CA": "" })));

    await tab.go("access");
    await tab.locator(".card", { hasText: "Issuing CA signer" }).getByText("Active").waitFor();
    await tab.sees("No device's certificate is about to expire");
    await tab.go(`devices/${id}`);
    await tab.row("signer").getByText("Valid").waitFor();
    await tab.push("Revoke");
    await submit(tab, "Revoke");
    await tab.row("signer").getByText("Revoked").waitFor();
  },
};

module.exports = (story, world) => {
  for (const [name, run] of Object.entries(STORIES)) story(name, () => run(world()));
};
