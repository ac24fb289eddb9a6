'use strict';
// Back ends of the Node.js service SDK.

const { Amqp, AmqpWs, Client, Registry } = require('azure-iothub');
const { emit, serve } = require('./adapter');

const TRANSPORTS = { AMQPS: Amqp, AMQPS_WS: AmqpWs };
const backends = new Map();

serve({
  async open({ name, transport, connection_string: hub }) {
    const client = Client.fromConnectionString(hub, TRANSPORTS[transport]);
    client.on('disconnect', (event) => emit('status', name, `disconnect ${event.reason}`));
    await client.open();
    backends.set(name, { client, registry: Registry.fromConnectionString(hub) });
  },
  message: ({ name, device, text }) => backends.get(name).client.send(device, text),
  method: ({ name, device, text }) =>
    backends.get(name).client.invokeDeviceMethod(device, { methodName: 'story', payload: text }),
  patch: ({ name, device, text }) =>
    backends.get(name).registry.updateTwin(device, { properties: { desired: { story: text } } }, '*'),
});
