'use strict';
// Devices of the Node.js SDK.

const { inspect } = require('node:util');
const { Client, Message, SharedAccessKeyAuthenticationProvider } = require('azure-iot-device');
const { Amqp, AmqpWs } = require('azure-iot-device-amqp');
const { Http } = require('azure-iot-device-http');
const { Mqtt, MqttWs } = require('azure-iot-device-mqtt');
const { emit, serve } = require('./adapter');

const TRANSPORTS = { MQTT: Mqtt, MQTT_WS: MqttWs, AMQPS: Amqp, AMQPS_WS: AmqpWs, HTTPS: Http };
const devices = new Map();

async function connect(id, connectionString, transport, tokenSeconds) {
  const lifetimeAndMargin = tokenSeconds ? [tokenSeconds, tokenSeconds / 4] : [];
  const tokens = SharedAccessKeyAuthenticationProvider.fromConnectionString(connectionString, ...lifetimeAndMargin);
  const client = Client.fromAuthenticationProvider(tokens, TRANSPORTS[transport]);
  const report = (what) => (detail) => emit('status', id, `${what} ${inspect(detail, { depth: 2 })}`);
  devices.set(id, client);
  for (const event of ['connect', 'disconnect', 'error']) client.on(event, report(event));
  await client.open();
  client.on('message', (message) => {
    emit('message', id, message.data);
    client.complete(message).catch(report('complete'));
  });
  if (transport === 'HTTPS') return;
  client.onDeviceMethod('story', (request, response) => {
    emit('method', id, request.payload);
    response.send(200, {}).catch(report('respond'));
  });
  const twin = await client.getTwin();
  twin.on('error', report('twin'));
  twin.on('properties.desired', (patch) => emit('patch', id, patch.story));
}

serve({
  async open(request) {
    for (const [id, connectionString] of Object.entries(request.devices)) {
      await connect(id, connectionString, request.transport, request.token_seconds);
    }
  },
  send: ({ device, text }) => devices.get(device).sendEvent(new Message(text)),
});
