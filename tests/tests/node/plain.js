"use strict";
// MQTT.js as a plain device: node plain.js HOST CA USER PASSWORD

const assert = require("node:assert");
const { once } = require("node:events");
const fs = require("node:fs");
const mqtt = require("mqtt");

const [host, ca, username, password] = process.argv.slice(2);

async function roundTrip(url, protocolVersion) {
  const options = { username, password, protocolVersion, ca: fs.readFileSync(ca), reconnectPeriod: 0 };
  const client = await mqtt.connectAsync(url, { ...options, autoAssignTopicAlias: true });
  const topic = `${username}/state`;
  await client.subscribeAsync(`${username}/#`, { qos: 1 });
  // With MQTT 5 all but the first go by a topic alias.
  for (const qos of [0, 1, 2]) {
    const payload = Buffer.alloc(100_000 * qos, qos);
    const received = once(client, "message");
    await client.publishAsync(topic, payload, { qos });
    assert.deepStrictEqual((await received).slice(0, 2), [topic, payload]);
  }
  if (protocolVersion === 5) {
    await assert.rejects(client.publishAsync("other/state", "x", { qos: 1 }), { code: 0x87 });
  }
  await client.endAsync();
}

async function main() {
  for (const url of [`mqtts://${host}:8883`, `wss://${host}:443/mqtt`]) {
    await roundTrip(url, 4);
    await roundTrip(url, 5);
  }
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
