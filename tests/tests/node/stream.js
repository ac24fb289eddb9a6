'use strict';
// A back end opens a device stream as the preview's `initiateStream` did; the published package has the request only.

const assert = require('node:assert');
const { randomBytes } = require('node:crypto');
const { once } = require('node:events');
const { Client } = require('azure-iothub');
const WebSocket = require('ws');
const { main } = require('./lib');

const initiate = (client, device) =>
  new Promise((resolve, reject) => {
    const path = `/twins/${encodeURIComponent(device)}/streams/echo?api-version=2018-10-20-preview`;
    const headers = {
      'iothub-streaming-connect-timeout-in-seconds': 15,
      'iothub-streaming-response-timeout-in-seconds': 15,
    };
    client._restApiClient.executeApiCall('POST', path, headers, undefined, 30000, (error, _body, response) =>
      error ? reject(error) : resolve(response.headers),
    );
  });

main(async ({ service, device }) => {
  const client = Client.fromConnectionString(service);
  await assert.rejects(initiate(client, `${device}-missing`), { name: 'DeviceNotFoundError' });
  assert.equal((await initiate(client, device))['iothub-streaming-is-accepted'], 'False');

  const accepted = await initiate(client, device);
  assert.equal(accepted['iothub-streaming-is-accepted'], 'True');
  const headers = { Authorization: `Bearer ${accepted['iothub-streaming-auth-token']}` };
  const socket = new WebSocket(accepted['iothub-streaming-url'], ['MQTT'], { headers });
  await once(socket, 'open');
  for (const size of [1, 10240, 65536]) {
    const sent = randomBytes(size);
    socket.send(sent);
    const [echoed] = await once(socket, 'message');
    assert.ok(sent.equals(echoed), `${size} bytes`);
  }
  socket.close(1000);
  assert.equal((await once(socket, 'close'))[0], 1000);
});
