// A thermostat: sends telemetry, follows its twin, and handles messages and methods until Ctrl-C.

const { setTimeout: sleep } = require('node:timers/promises');
const { Client, Message } = require('azure-iot-device');
const { Amqp } = require('azure-iot-device-amqp');

const client = Client.fromConnectionString(process.env.DEVICE_CONNECTION_STRING ?? '', Amqp);
let interval = 5;

/** @param {number} temperature */
async function sendTemperature(temperature) {
  const message = new Message(JSON.stringify({ temperature }));
  message.contentType = 'application/json';
  message.contentEncoding = 'utf-8';
  message.properties.add('room', 'kitchen');
  await client.sendEvent(message); // resolves when the message is durable
  console.log('sent', temperature);
}

async function followTwin() {
  const twin = await client.getTwin();
  // Fires with the current value first, then for each change.
  twin.on('properties.desired.interval', (/** @type {number | null} */ desired) => {
    interval = desired ?? 5;
    twin.properties.reported.update({ interval }, (/** @type {Error=} */ error) => {
      console.log('interval', error ?? interval);
    });
  });
  // The SDK subscribes only now. Read again, so that no change falls between the two.
  await twin.get();
}

function receiveMessages() {
  client.on('message', (/** @type {Message} */ message) => {
    console.log('message', message.getData().toString());
    client.complete(message).catch(console.error);
  });
}

function answerMethods() {
  client.onDeviceMethod('reboot', (request, response) => {
    console.log('method', request.methodName);
    response.send(200, { rebooting: true }).catch(console.error);
  });
}

async function main() {
  await client.open();
  receiveMessages();
  answerMethods();
  await followTwin();
  for (;;) {
    await sendTemperature(21.5);
    await sleep(interval * 1000);
  }
}

main();
