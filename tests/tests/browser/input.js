// The stories about double clicks, and about input that must not be lost. stories.js runs them.
"use strict";

const assert = require("node:assert/strict");
const { audit, openTab } = require("./browser");
const { Commands } = require("./commands");
const { fill, submit } = require("./dialog");

const twinEditor = (tab) => tab.getByRole("textbox", { name: "Tags and desired properties" });
const storage = (tab) => tab.evaluate(() => JSON.stringify([{ ...sessionStorage }, { ...localStorage }]));

/** Makes the two clicks of a double click, with `between` as its pause. */
async function doubleClick(tab, button, between) {
  await button.hover();
  for (const clickCount of [1, 2]) {
    await tab.mouse.down({ clickCount });
    await tab.mouse.up({ clickCount });
    if (clickCount === 1) await between();
  }
}

const STORIES = {
  async "a double click calls a method once, even if the answer comes between the clicks"({ hub, tab }) {
    await hub.register("bell");
    const calls = [];
    (await hub.connect("bell")).on("message", (topic) => calls.push(topic.split("/")[3]));
    await tab.go("devices/bell/methods");
    const button = tab.getByRole("button", { name: "Call", exact: true });
    await tab.getByLabel("Name").fill("ring");
    await doubleClick(tab, button, () => tab.row("ring").waitFor());
    await tab.getByLabel("Name").fill("rest");
    await button.click();
    await tab.row("rest").waitFor();
    assert.deepEqual(calls, ["ring", "rest"]);
  },

  async "the second click of a double click does not reach the next row's button"({ hub, tab }) {
    await hub.register("letterbox");
    for (const body of ["first", "second"]) await hub.deadLetter("letterbox", body);
    const letters = tab.getByRole("region", { name: "Dead letters" }).getByRole("button", { name: "Resubmit" });
    await tab.go("devices/letterbox/messages");
    await letters.nth(1).waitFor();
    await doubleClick(tab, letters.first(), async () => {
      await letters.nth(1).waitFor({ state: "detached" });
      await tab.getByRole("region", { name: "Waiting messages" }).waitFor();
      await letters.hover();
    });
    await tab.reload();
    await letters.waitFor();
    assert.equal((await hub.call("GET", "/devices/letterbox/messages/queue")).length, 1);
  },

  async "changes to a twin are reapplied after somebody else's"({ hub, tab }) {
    await hub.call("PATCH", "/twins/bell", { tags: { site: "south", floor: 1, old: true } });
    await tab.go("devices/bell/twin");
    await twinEditor(tab).fill('{"tags": {"site": "east", "floor": 1}, "desired": {"gain": 1.0}}');
    await hub.call("PATCH", "/twins/bell", { tags: { site: "west", floor: 2, owner: "ops" } });
    await tab.push("Save");
    await tab.sees("Nothing was saved");
    await tab.sees('+ tags.owner = "ops"');
    await audit(tab, "a twin in conflict");
    await tab.push("Reapply my changes");
    await tab.sees(/replaces their change of tags\.site$/);
    await tab.push("Save");
    await tab.sees("The twin is saved");
    const { text } = await hub.request("GET", "/twins/bell");
    assert.deepEqual(JSON.parse(text).tags, { site: "east", floor: 2, owner: "ops" });
    assert.match(text, /"gain":1\.0/);
  },

  async "input outlasts the end of a session, only for its author, and its secrets are not stored"({ hub, tab: first }) {
    const tab = await openTab(first.context().browser());
    const signIn = async (policy = "iothubowner") => {
      await tab.getByLabel("Connection string of a policy").fill(hub.connectionString(policy));
      await tab.push("Sign in");
    };
    const expire = async () => {
      await tab.context().clearCookies();
      await tab.sees("What you typed is kept");
    };
    try {
      await hub.call("PATCH", "/twins/bell", { tags: { login: "hunter2" } });
      await tab.goto(`${hub.url}/#/devices/bell/twin`);
      await signIn();
      await twinEditor(tab).fill((await twinEditor(tab).inputValue()).replace("east", "attic"));
      await expire();
      await audit(tab, "sign-in with kept input");
      assert.doesNotMatch(await storage(tab), /hunter2/);
      await tab.reload();
      await signIn();
      await tab.sees('+ tags.site = "attic"');
      assert.match(await twinEditor(tab).inputValue(), /hunter2/);
      await tab.push("Discard");

      await tab.go("routes");
      await tab.push("New endpoint");
      await fill(tab, { Name: "unfinished", URL: "https://example.com/hunter2", Token: "hunter2" });
      await expire();
      assert.doesNotMatch(await storage(tab), /hunter2/);
      await signIn();
      assert.equal(await tab.getByLabel("Name", { exact: true }).inputValue(), "unfinished");
      assert.equal(await tab.getByLabel("Token", { exact: true }).inputValue(), "hunter2");
      assert.equal(await storage(tab), "[{},{}]");
      assert.deepEqual(tab.faults, []);

      await expire();
      await signIn("service");
      await tab.getByRole("button", { name: "Sign out" }).waitFor();
      assert.equal(await tab.getByLabel("Token", { exact: true }).count(), 0);
      assert.equal(await storage(tab), "[{},{}]");
    } finally {
      await tab.context().close();
    }
  },

  async "a route that reads a property instead of the body is refused, or saved with a warning"({ hub, tab }) {
    const properties = { "iothub-contenttype": "application/json", "iothub-contentencoding": "utf-8" };
    const headers = { authorization: hub.deviceToken("bell"), ...properties };
    await hub.call("POST", "/devices/bell/messages/events", { loudness: 70 }, headers);
    await tab.go("routes");
    await tab.push("New route");
    await fill(tab, { Name: "loud", Endpoint: "events", Condition: "loudness > 6" });
    await tab.push("Create");
    await tab.sees("did you mean $body.loudness?");
    await submit(tab, "Create", { Condition: "as_number(loudness) > 6" });
    await tab.sees(/loud may never match.*did you mean \$body\.loudness\?/);
    const commands = new Commands(hub);
    const update = (condition) => commands.run("route", "update", "loud", "--condition", condition);
    assert.match(await update("$body.loudnes > 6"), /warning: .*did you mean \$body\.loudness\?/);
    assert.doesNotMatch(await update("$body.loudness > 600"), /warning/);
    await hub.roost("route", "delete", "loud");
  },
};

module.exports = (story, world) => {
  for (const [name, run] of Object.entries(STORIES)) story(name, () => run(world()));
};
