// Plain MQTT devices with the topics and payloads of common firmwares.
"use strict";

const mqtt = require("mqtt");

const APPLICATION = "application/17c82e96-be03-4f38-aef3-f83d48582d97";

/** Connects a device with a profile, and returns a function that publishes for it. */
async function connect(hub, id, profile) {
  const login = { username: id, password: "a long enough password" };
  await hub.register(id);
  await hub.call("PUT", `/devices/${id}/mqtt`, { profile, primaryPassword: login.password });
  const client = await mqtt.connectAsync(`mqtts://${hub.host}:8883`, { ...login, ca: hub.ca, reconnectPeriod: 0 });
  hub.clients.push(client);
  return (topic, body) =>
    client.publishAsync(topic, typeof body === "string" ? body : JSON.stringify(body), { qos: 1 });
}

/** The messages, by topic, in which each firmware reports a temperature for the `count`th time. */
const MESSAGES = {
  tasmota: (id, sensor, Temperature, count) => ({
    [`tele/${id}/STATE`]: { Heap: 25 + (count % 2), LoadAvg: 19, MqttCount: 1, Sleep: 50, UptimeSec: 300 * count },
    [`tele/${id}/SENSOR`]: { Time: "2027-01-04T12:00:00", [sensor]: { Temperature }, TempUnit: "C" },
  }),
  zigbee2mqtt: (id, sensor, temperature, count) => ({
    [`${id}/${sensor}`]: { battery: 97, linkquality: 80 + count, temperature },
  }),
  shelly: (id, sensor, tC) => ({
    [`${id}/events/rpc`]: { src: id, method: "NotifyStatus", params: { [`temperature:${sensor}`]: { id: 0, tC } } },
  }),
  esphome: (id, _, temperature) => ({ [`${id}/sensor/temperature/state`]: `${temperature}` }),
  chirpstack: (_, sensor, temperature, fCnt) => ({
    [`${APPLICATION}/device/${sensor}/event/up`]: {
      adr: true,
      confirmed: false,
      dr: 5,
      fCnt,
      object: { battery: 3.6, pulses: 10 * fCnt, temperature },
    },
  }),
};

/** Each device's firmware, and the latest temperature of each of its sensors. */
const FLEET = {
  "esp-1": ["esphome", { "": 21.1 }],
  "esp-2": ["esphome", { "": 31.26 }],
  lora: ["chirpstack", { "0004a30b001c0530": 4.5, "0004a30b001c0531": 33 }],
  "shelly-1": ["shelly", { 0: 22.4 }],
  "tasmota-1": ["tasmota", { AM2301: 19.5 }],
  "tasmota-2": ["tasmota", { AM2301: 20.5 }],
  "tasmota-3": ["tasmota", { BME280: 25 }],
  zigbee2mqtt: ["zigbee2mqtt", { "Living room": 35.04, Küche: 23 }],
};

/** Registers the fleet, and sends three readings of each sensor. Returns each device's function that publishes. */
async function startFleet(hub) {
  const publishers = {};
  for (const [id, [firmware, sensors]] of Object.entries(FLEET)) {
    publishers[id] = await connect(hub, id, firmware);
    for (const [count, change] of [-1, -2, 0].entries()) {
      const messages = Object.entries(sensors).flatMap(([sensor, latest]) =>
        Object.entries(MESSAGES[firmware](id, sensor, latest + change, count)),
      );
      for (const [topic, body] of messages) await publishers[id](topic, body);
    }
  }
  return publishers;
}

module.exports = { connect, startFleet };
