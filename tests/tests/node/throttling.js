'use strict';
// The SDKs at a hub that allows each device 2 messages a second, and back ends 1 call of the registry.

const assert = require('node:assert');
const { NoRetry } = require('azure-iot-common');
const { Client, Message } = require('azure-iot-device');
const { Amqp } = require('azure-iot-device-amqp');
const { Registry } = require('azure-iothub');
const { main } = require('./lib');

async function open(given) {
  const device = Client.fromConnectionString(given.device, Amqp);
  await device.setOptions({ ca: given.ca });
  await device.open();
  return device;
}

/** The names of the errors of ten calls at once. */
async function failures(call) {
  const results = await Promise.allSettled(Array.from({ length: 10 }, call));
  return [...new Set(results.filter((one) => one.reason).map((one) => one.reason.name))];
}

main(async (given) => {
  const device = await open(given);
  // The default policy tries again after the error that throttling gives.
  await Promise.all([0, 1, 2, 3].map((number) => device.sendEvent(new Message(`retried-${number}`))));
  device.setRetryPolicy(new NoRetry());
  assert.deepStrictEqual(await failures(() => device.sendEvent(new Message('once'))), ['ThrottlingError']);
  await device.close();

  const registry = Registry.fromConnectionString(given.owner);
  assert.deepStrictEqual(await failures(() => registry.get('lamp')), ['ThrottlingError']);
});
