// Runs `roost dev` in a temporary folder, with a Chromium page for its dashboard.
"use strict";

const { execFile, spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { setTimeout: delay } = require("node:timers/promises");
const { promisify } = require("node:util");
const { chromium } = require("playwright-core");

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {{ pid: number, dashboard: string }} DevNode */

/** The first argument names the folder of the binary. */
const binary = path.resolve(process.argv[2] ?? ".", "roost");
const folder = fs.mkdtempSync(path.join(os.tmpdir(), "roost-dashboard-"));
const data = path.join(folder, "hub");
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ROOST_")));

/** @type {(...words: string[]) => Promise<string>} */
const roost = async (...words) =>
  (await promisify(execFile)(binary, [...words, "--data", data], { env })).stdout.trim();

/**
 * Starts the hub with these options of `roost dev`, and deletes it when `use` ends.
 * @type {(options: string[], use: (page: Page, nodes: DevNode[]) => Promise<void>) => Promise<void>}
 */
async function withBrowser(options, use) {
  const words = ["dev", "--data", data, "--first-address", "127.0.85.1", "--until-stdin-closes", ...options];
  const dev = spawn(binary, words, { env, stdio: ["pipe", "ignore", "inherit"] });
  const exited = once(dev, "exit");
  try {
    const manifest = path.join(data, "dev.json");
    while (!fs.existsSync(manifest)) {
      if (dev.exitCode !== null) throw new Error("roost dev has exited");
      await delay(200);
    }
    const executablePath = (process.env.PATH ?? "")
      .split(path.delimiter)
      .map((place) => path.join(place, "chromium"))
      .find(fs.existsSync);
    const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server"] });
    // The policy forbids the expressions that wait for content.
    const page = await browser.newPage({ bypassCSP: true });
    await use(page, JSON.parse(fs.readFileSync(manifest, "utf8")).nodes).finally(() => browser.close());
  } finally {
    dev.stdin.end();
    await exited;
    fs.rmSync(folder, { recursive: true });
  }
}

module.exports = { folder, roost, withBrowser };
