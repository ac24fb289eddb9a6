// biome-ignore-all lint/style/useNodejsImportProtocol: Node.js 12 has no `node:` prefix
'use strict';
// Every feature of the Node.js SDKs, through the calls that all releases since 2019 have. Runs on Node.js 12.

const { deepStrictEqual: equal } = require('assert');
const { execFileSync } = require('child_process');
const { once } = require('events');
const { PassThrough } = require('stream');
const { promisify } = require('util');
const { Client, Message } = require('azure-iot-device');
const { Amqp, AmqpWs } = require('azure-iot-device-amqp');
const { Http } = require('azure-iot-device-http');
const { Mqtt, MqttWs } = require('azure-iot-device-mqtt');
const { ProvisioningDeviceClient } = require('azure-iot-provisioning-device');
const provisioningTransports = require('azure-iot-provisioning-device-mqtt');
const { ProvisioningServiceClient } = require('azure-iot-provisioning-service');
const { SymmetricKeySecurityClient } = require('azure-iot-security-symmetric-key');
const iothub = require('azure-iothub');

const { HUB_OWNER, HUB_ADDRESS, HUB_BINARY } = process.env;
const KEY = Buffer.from('a key of the Node.js SDK tests..').toString('base64');
const TIMEOUT_MS = 60000;
const symmetricKey = { primaryKey: KEY, secondaryKey: KEY };
const registry = iothub.Registry.fromConnectionString(HUB_OWNER);
const service = iothub.Client.fromConnectionString(HUB_OWNER);

const roost = (...words) => execFileSync(HUB_BINARY, words, { encoding: 'utf8', timeout: TIMEOUT_MS });
/** Uses a method's callback, because the results of its promise differ between releases. */
const call = (object, method, ...values) => promisify(object[method]).apply(object, values);

async function connect(id, Transport, host = HUB_ADDRESS) {
  const device = Client.fromConnectionString(`HostName=${host};DeviceId=${id};SharedAccessKey=${KEY}`, Transport);
  if (Transport !== Http) await call(device, 'open');
  return device;
}

async function newDevice(deviceId, Transport) {
  await call(registry, 'create', { deviceId, authentication: { symmetricKey } });
  return connect(deviceId, Transport);
}

async function telemetry(id, Transport) {
  const message = new Message('21 degrees');
  message.properties.add('room', 'hall/4');
  await call(await newDevice(id, Transport), 'sendEvent', message);
  const event = JSON.parse(roost('monitor-events', '--device', id, '--from', 'earliest', '--count', '1', '--json'));
  equal([event.bodyText, event.properties], ['21 degrees', { room: 'hall/4' }]);
}

async function twins(id, Transport) {
  const twin = await call(await newDevice(id, Transport), 'getTwin');
  let interval;
  twin.on('properties.desired.interval', (value) => {
    interval = value;
  });
  await call(twin.properties.reported, 'update', { firmware: '1.2' });
  equal((await call(registry, 'getTwin', id)).properties.reported.firmware, '1.2');
  // The SDK does not report when it has subscribed.
  while (interval !== 30) await call(registry, 'updateTwin', id, { properties: { desired: { interval: 30 } } }, '*');
}

async function methods(id, Transport) {
  const device = await newDevice(id, Transport);
  device.onDeviceMethod('echo', (request, response) => response.send(201, request.payload));
  const method = { methodName: 'echo', payload: { delay: 5 }, connectTimeoutInSeconds: 30 };
  equal(await call(service, 'invokeDeviceMethod', id, method), { status: 201, payload: { delay: 5 } });
}

async function messages(id, Transport) {
  const device = await newDevice(id, Transport);
  if (Transport === Http) await call(device, 'setTransportOptions', { interval: 1 });
  const receiver = await call(service, 'getFeedbackReceiver');
  const feedback = once(receiver, 'message');
  await call(service, 'send', id, Object.assign(new Message('open'), { messageId: id, ack: 'full' }));
  const message = await new Promise((resolve) => device.on('message', resolve));
  equal(message.data.toString(), 'open');
  await call(device, 'complete', message);
  const [batch] = await feedback;
  await call(receiver, 'complete', batch);
  const [record] = JSON.parse(batch.data);
  equal([record.originalMessageId, record.statusCode], [id, 'Success']);
}

async function upload(id, Transport) {
  const stream = new PassThrough();
  stream.end('booted');
  await call(await newDevice(id, Transport), 'uploadToBlob', 'logs/boot 1.txt', stream, 6);
  equal(roost('files', 'get', `${id}/logs/boot 1.txt`, '-'), 'booted');
}

async function provisioning(id, Transport) {
  const enrollment = { registrationId: id, attestation: { type: 'symmetricKey', symmetricKey } };
  await call(ProvisioningServiceClient.fromConnectionString(HUB_OWNER), 'createOrUpdateIndividualEnrollment', enrollment);
  const { idScope } = JSON.parse(roost('provisioning', 'show', '--json'));
  const transport = new provisioningTransports[Transport.name]();
  const security = new SymmetricKeySecurityClient(id, KEY);
  const state = await call(ProvisioningDeviceClient.create(HUB_ADDRESS, idScope, transport, security), 'register');
  await call(await connect(state.deviceId, Transport, state.assignedHub), 'sendEvent', new Message('hello'));
}

/** The SDK sends empty keys when the caller gives none. */
async function updateKeepsKeys(deviceId, Transport) {
  await newDevice(deviceId, Transport);
  const updated = await call(registry, 'update', { deviceId, status: 'disabled' });
  equal([updated.status, updated.authentication.symmetricKey.primaryKey], ['disabled', KEY]);
}

const CONNECTED = [Mqtt, MqttWs, Amqp, AmqpWs];
const TESTS = [
  [telemetry, [...CONNECTED, Http]],
  [twins, CONNECTED],
  [methods, CONNECTED],
  [messages, [...CONNECTED, Http]],
  [upload, [Http]],
  [provisioning, [Mqtt, MqttWs]],
  [updateKeepsKeys, [Http]],
];

async function main() {
  for (const [test, transports] of TESTS) {
    for (const Transport of transports) {
      const id = `${test.name}-${Transport.name}`.toLowerCase();
      const timeout = new Promise((_, reject) => setTimeout(reject, TIMEOUT_MS, new Error('timed out')));
      try {
        await Promise.race([test(id, Transport), timeout]);
        console.log(`${id} ... ok`);
      } catch (error) {
        console.log(`${id} ... FAILED\n${error.stack}\n${error.innerError || error.responseBody || ''}`);
        process.exitCode = 1;
      }
    }
  }
  process.exit();
}

main();
