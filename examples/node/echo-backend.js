'use strict';
// A back end that opens a stream to the device named on the command line, sends a message and prints the echo.

const { ConnectionString, SharedAccessSignature } = require('azure-iothub');
const { WebSocket } = require('ws');

const fields = ConnectionString.parse(process.env.SERVICE_CONNECTION_STRING ?? '');
const { HostName: host = '', SharedAccessKeyName: policy = '', SharedAccessKey: key = '' } = fields;

/** @param {string} deviceId */
async function echo(deviceId) {
  const expiry = Math.floor(Date.now() / 1000) + 300;
  const response = await fetch(`https://${host}/twins/${encodeURIComponent(deviceId)}/streams/echo`, {
    method: 'POST',
    headers: {
      Authorization: SharedAccessSignature.create(host, policy, key, expiry).toString(),
      'iothub-streaming-connect-timeout-in-seconds': '30',
    },
  });
  if (response.headers.get('iothub-streaming-is-accepted') !== 'True') {
    throw new Error(`the stream was not accepted: ${response.status} ${await response.text()}`);
  }
  const headers = { Authorization: `Bearer ${response.headers.get('iothub-streaming-auth-token')}` };
  const socket = new WebSocket(response.headers.get('iothub-streaming-url') ?? '', { headers });
  const reply = await new Promise((resolve, reject) => {
    socket.on('open', () => socket.send('hello'));
    socket.on('message', resolve);
    socket.on('error', reject);
    socket.on('close', () => reject(new Error('the stream closed without a reply')));
  });
  console.log(`echoed ${reply}`);
  socket.close(1000);
}

echo(process.argv[2] ?? 'echo-1').catch((/** @type {Error} */ error) => {
  console.error(error);
  process.exit(1);
});
