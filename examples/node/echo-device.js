'use strict';
// A device that accepts every device stream and echoes its messages. Runs until Ctrl-C or until its token expires.

const { ConnectionString, SharedAccessSignature } = require('azure-iot-device');
const mqtt = require('mqtt');
const { WebSocket } = require('ws');

const fields = ConnectionString.parse(process.env.DEVICE_CONNECTION_STRING ?? '');
const { HostName: host = '', DeviceId: deviceId = '', SharedAccessKey: key = '' } = fields;
const expiry = Math.floor(Date.now() / 1000) + 3600;

const client = mqtt.connect(`mqtts://${host}:8883`, {
  clientId: deviceId,
  username: `${host}/${deviceId}/?api-version=2021-04-12`,
  password: SharedAccessSignature.create(host, deviceId, key, expiry).toString(),
});

/** @param {string} topic `$iothub/streams/POST/{name}/?$rid={rid}&$url={url}&$auth={token}` */
function acceptStream(topic) {
  const request = new URLSearchParams(topic.slice(topic.indexOf('?')));
  client.publish(`$iothub/streams/res/200/?$rid=${request.get('$rid')}`, '');
  const headers = { Authorization: `Bearer ${request.get('$auth')}` };
  const socket = new WebSocket(request.get('$url') ?? '', { headers });
  socket.on('message', (/** @type {Buffer} */ data, /** @type {boolean} */ binary) => socket.send(data, { binary }));
  socket.on('error', console.error);
}

client.on('message', acceptStream);
client.on('error', (/** @type {Error} */ error) => {
  console.error(error);
  process.exit(1);
});
client.subscribe('$iothub/streams/POST/#');
