// Sends a message with DEVICE.pem and DEVICE.key over AMQP, also on WebSocket. Usage: node send.js DEVICE
"use strict";
const { readFileSync } = require("node:fs");
const { Client, Message } = require("azure-iot-device");
const { Amqp, AmqpWs } = require("azure-iot-device-amqp");

async function main(device) {
  const connectionString = `HostName=${process.env.HUB_ADDRESS};DeviceId=${device};x509=true`;
  for (const transport of [Amqp, AmqpWs]) {
    const client = Client.fromConnectionString(connectionString, transport);
    client.setOptions({ cert: readFileSync(`${device}.pem`, "utf8"), key: readFileSync(`${device}.key`, "utf8") });
    await client.sendEvent(new Message("node"));
    await client.close();
  }
}

process.exitCode = 1;
main(process.argv[2]).then(() => process.exit(0));
