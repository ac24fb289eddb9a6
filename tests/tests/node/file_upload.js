'use strict';
// File upload with the unmodified SDKs: `uploadToBlob`, a device's own storage client, and the back end's notifications.

const assert = require('node:assert');
const crypto = require('node:crypto');
const { Readable } = require('node:stream');
const { BlockBlobClient } = require('@azure/storage-blob');
const { Client } = require('azure-iot-device');
const { Amqp } = require('azure-iot-device-amqp');
const service = require('azure-iothub');
const { main, until } = require('./lib');

const PATTERN = crypto.randomBytes(1000003);

function* pieces(size) {
  for (let sent = 0; sent < size; sent += PATTERN.length) yield PATTERN.subarray(0, size - sent);
}

async function sha256(bytes) {
  const hash = crypto.createHash('sha256');
  for await (const piece of bytes) hash.update(piece);
  return hash.digest('hex');
}

async function blobOf(device, name) {
  const info = await device.getBlobSharedAccessSignature(name);
  const blob = new BlockBlobClient(`https://${info.hostName}/${info.containerName}/${info.blobName}${info.sasToken}`);
  return { blob, correlationId: info.correlationId };
}

async function assertStored(device, name, size) {
  const { blob, correlationId } = await blobOf(device, name);
  const stored = await blob.download();
  assert.strictEqual(await sha256(stored.readableStreamBody), await sha256(pieces(size)), name);
  await device.notifyBlobUploadStatus(correlationId, false, 200, 'only read');
}

main(async (given) => {
  const id = /DeviceId=([^;]*)/.exec(given.device)[1];
  const device = Client.fromConnectionString(given.device, Amqp);
  const back = service.Client.fromConnectionString(given.service);
  await back.open();
  const receiver = (await back.getFileNotificationReceiver()).result;
  const notified = new Map();
  receiver.on('message', (message) => {
    const notification = JSON.parse(message.getData().toString());
    receiver.complete(message, (error) => {
      assert.ifError(error);
      notified.set(notification.blobName, notification);
    });
  });

  // `uploadToBlob` refuses an empty stream by itself.
  const streamed = { 'logs/boot 1.txt': 10000, 'large.bin': 250000000 };
  for (const [name, size] of Object.entries(streamed)) {
    await device.uploadToBlob(name, Readable.from(pieces(size)), size);
  }
  const own = { empty: 0, 'own+1.txt': 10000 };
  for (const [name, size] of Object.entries(own)) {
    const { blob, correlationId } = await blobOf(device, name);
    const written = await blob.uploadData(PATTERN.subarray(0, size));
    await device.notifyBlobUploadStatus(correlationId, true, written._response.status, 'OK');
  }

  for (const [name, size] of Object.entries({ ...streamed, ...own })) {
    await until(`the notification of ${name}`, () => notified.has(`${id}/${name}`));
    const notification = notified.get(`${id}/${name}`);
    assert.deepStrictEqual([notification.deviceId, notification.blobSizeInBytes], [id, size]);
    await assertStored(device, name, size);
  }
});
