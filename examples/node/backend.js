// A back end: sets a desired property, queues a message and calls a method of the device that it is given.

const { Client, Registry } = require('azure-iothub');

const connectionString = process.env.SERVICE_CONNECTION_STRING ?? '';
const registry = Registry.fromConnectionString(connectionString);
const service = Client.fromConnectionString(connectionString);

/** @param {string} deviceId */
async function configure(deviceId) {
  const patch = { properties: { desired: { interval: 2 } } };
  const { responseBody: twin } = await registry.updateTwin(deviceId, patch, '*');
  console.log('desired interval', twin.properties.desired.interval);
}

/** @param {string} deviceId */
async function sendCommand(deviceId) {
  await service.send(deviceId, 'heat'); // resolves when the message is durable
  console.log('queued heat');
}

/** @param {string} deviceId */
async function reboot(deviceId) {
  const call = { methodName: 'reboot', payload: {}, connectTimeoutInSeconds: 30 };
  const { result } = await service.invokeDeviceMethod(deviceId, call);
  console.log('reboot returned', result.status, result.payload);
}

async function main() {
  const deviceId = process.argv[2];
  if (!deviceId) throw new Error('usage: node backend.js DEVICE');
  await configure(deviceId);
  await sendCommand(deviceId);
  await reboot(deviceId);
  await service.close();
}

main();
