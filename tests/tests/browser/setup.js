// The set-up of a suite that has a hub of its own.
"use strict";

const { after, before } = require("node:test");
const { launch, openTab } = require("./browser");
const { Hub } = require("./hub");

/**
 * Starts a hub at `host` before the file's tests, and stops it after them.
 * `prepare` gets the hub, the browser, and a tab in which the owner is signed in.
 */
function setUp(host, prepare, tabOptions) {
  const [binary, folder] = process.argv.slice(2);
  let hub, browser;
  before(async () => {
    hub = await Hub.start(binary, folder, host);
    browser = await launch();
    const tab = await openTab(browser, tabOptions);
    tab.on("dialog", (question) => question.accept());
    await tab.goto(hub.printed.match(/http:\S+#sr=\S+/)[0]);
    await tab.getByRole("heading", { name: "Overview" }).waitFor();
    await prepare({ hub, browser, tab });
  });
  after(async () => {
    await browser?.close();
    await hub?.stop();
  });
}

module.exports = { setUp };
