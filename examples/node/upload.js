'use strict';
// A device that uploads a file: the one named on the command line, or else this program.

const fs = require('node:fs');
const path = require('node:path');
const { Client } = require('azure-iot-device');
const { Amqp } = require('azure-iot-device-amqp');

const client = Client.fromConnectionString(process.env.DEVICE_CONNECTION_STRING ?? '', Amqp);

/** @param {string} file */
async function upload(file) {
  const name = path.basename(file);
  // Resolves when the file is durable and the hub has the device's report.
  await client.uploadToBlob(name, fs.createReadStream(file), fs.statSync(file).size);
  console.log('uploaded', name);
}

upload(process.argv[2] ?? __filename).then(
  () => process.exit(0),
  (/** @type {Error} */ error) => {
    console.error(error);
    process.exit(1);
  },
);
