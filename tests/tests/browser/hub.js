// A development cluster of the stories' own, with its API and its devices.
"use strict";

const { execFile, spawn } = require("node:child_process");
const { createHmac } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const path = require("node:path");
const { setTimeout: delay } = require("node:timers/promises");
const { promisify } = require("node:util");
const mqtt = require("mqtt");

/** The key of all policies and devices, so that one search finds a leak of any. */
const KEY = Buffer.from("the dashboard must not show this").toString("base64");
const TIMEOUT_MS = 90_000;

function token(resource, policy, seconds = 3600, key = KEY) {
  const [scope, expiry] = [encodeURIComponent(resource), Math.floor(Date.now() / 1000) + seconds];
  const signature = createHmac("sha256", Buffer.from(key, "base64")).update(`${scope}\n${expiry}`).digest("base64");
  return `SharedAccessSignature sr=${scope}&sig=${encodeURIComponent(signature)}&se=${expiry}${policy ? `&skn=${policy}` : ""}`;
}

async function until(what, check) {
  const deadline = Date.now() + TIMEOUT_MS;
  for (;;) {
    const result = await check();
    if (result) return result;
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${what}`);
    await delay(100);
  }
}

class Hub {
  static async start(binary, folder, host) {
    const hub = Object.assign(new Hub(), { binary, folder, host, printed: "", clients: [], children: [] });
    const words = ["dev", "--fresh", "--data", folder, "--first-address", host, "--key", KEY, "--plaintext"];
    words.push("--until-stdin-closes");
    hub.dev = spawn(binary, words, { stdio: ["pipe", "pipe", "inherit"] });
    hub.dev.stdout.on("data", (text) => {
      hub.printed += text;
    });
    await until("roost dev", () => {
      if (hub.dev.exitCode !== null) throw new Error(`roost dev has exited: ${hub.printed}`);
      return hub.printed.includes("Ctrl-C");
    });
    hub.manifest = JSON.parse(fs.readFileSync(path.join(folder, "dev.json")));
    hub.ca = fs.readFileSync(hub.manifest.ca);
    hub.url = hub.manifest.nodes[0].dashboard;
    return hub;
  }

  async stop() {
    for (const client of this.clients) client.end(true);
    for (const child of this.children) child.kill("SIGKILL");
    this.dev.stdin.end();
    if (this.dev.exitCode === null) await once(this.dev, "exit");
  }

  connectionString(policy, key = KEY) {
    return `HostName=${this.host};SharedAccessKeyName=${policy};SharedAccessKey=${key}`;
  }

  get environment() {
    const others = Object.entries(process.env).filter(([name]) => !name.startsWith("ROOST_"));
    return { ...Object.fromEntries(others), ROOST_DATA: this.folder };
  }

  /** Runs a command against this cluster, and gives what it printed. */
  async roost(...words) {
    return (await promisify(execFile)(this.binary, words, { env: this.environment })).stdout.trim();
  }

  /** Starts a command that runs until the cluster stops. */
  background(...words) {
    const { ROOST_DATA: _, ...env } = this.environment;
    const child = spawn(this.binary, words, { env, stdio: "ignore" });
    this.children.push(child);
    return child;
  }

  /** A request to the hub's own HTTPS port, as the owner unless `headers` say otherwise. */
  async request(method, route, body, headers = {}) {
    const all = { authorization: token(this.host, "iothubowner"), "content-type": "application/json", ...headers };
    const request = https.request({ host: this.host, path: route, method, ca: this.ca, headers: all, agent: false });
    const [response] = await once(request.end(typeof body === "object" ? JSON.stringify(body) : body), "response");
    return {
      status: response.statusCode,
      headers: response.headers,
      text: Buffer.concat(await response.toArray()).toString(),
    };
  }

  async call(method, route, body, headers) {
    const { status, text } = await this.request(method, route, body, headers);
    if (status >= 300) throw new Error(`${method} ${route}: ${status} ${text}`);
    return text && JSON.parse(text);
  }

  register(id) {
    const authentication = { type: "sas", symmetricKey: { primaryKey: KEY, secondaryKey: KEY } };
    return this.call("PUT", `/devices/${encodeURIComponent(id)}`, { authentication });
  }

  deviceToken(id, key) {
    return token(`${this.host}/devices/${id}`, undefined, 3600, key);
  }

  /** A device over MQTT that reports each desired property back, and answers each method with its payload. */
  async connect(id, { key, node = 0 } = {}) {
    const client = await mqtt.connectAsync(`mqtts://${this.manifest.nodes[node].address}:8883`, {
      ca: this.ca,
      clientId: id,
      username: `${this.host}/${id}/?api-version=2021-04-12`,
      password: this.deviceToken(id, key),
      reconnectPeriod: 0,
    });
    this.clients.push(client);
    client.report = (properties) =>
      client.publish("$iothub/twin/PATCH/properties/reported/?$rid=1", JSON.stringify(properties));
    client.send = (body) =>
      client.publishAsync(`devices/${id}/messages/events/`, typeof body === "string" ? body : JSON.stringify(body), {
        qos: 1,
      });
    client.on("error", () => client.end(true));
    client.on("message", (topic, payload) => {
      if (topic.startsWith("$iothub/methods/"))
        client.publish(`$iothub/methods/res/200/?${topic.split("?")[1]}`, payload);
      if (topic.startsWith("$iothub/twin/PATCH/")) {
        const { $version: _, ...desired } = JSON.parse(payload);
        client.report(client.apply?.(desired) ?? desired);
      }
    });
    await client.subscribeAsync([
      "$iothub/methods/POST/#",
      "$iothub/twin/PATCH/properties/desired/#",
      "$iothub/twin/res/#",
    ]);
    return client;
  }

  /** Sends a message to a device, and rejects it in the device's name. */
  async deadLetter(id, body) {
    const route = `/devices/${encodeURIComponent(id)}/messages/devicebound`;
    const asDevice = { authorization: this.deviceToken(id) };
    await this.call("POST", route, body, { "content-type": "application/octet-stream" });
    const { headers } = await this.request("GET", route, undefined, asDevice);
    await this.call("DELETE", `${route}/${headers.etag.replaceAll('"', "")}?reject`, undefined, asDevice);
  }
}

module.exports = { Hub, KEY, TIMEOUT_MS, token, until };
