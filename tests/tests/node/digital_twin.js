'use strict';
// The digital twin client, and a device over AMQP, where this SDK cannot name a model.

const assert = require('node:assert');
const { Client } = require('azure-iot-device');
const { Amqp } = require('azure-iot-device-amqp');
const { DigitalTwinClient, IoTHubTokenCredentials } = require('azure-iothub');
const { main, until } = require('./lib');

main(async (given) => {
  const id = /DeviceId=([^;]*)/.exec(given.device)[1];
  const service = new DigitalTwinClient(new IoTHubTokenCredentials(given.owner));
  const device = Client.fromConnectionString(given.device, Amqp);
  await device.setOptions({ ca: given.ca });
  const twin = await device.getTwin();
  const report = (patch) => new Promise((resolve, reject) => {
    twin.properties.reported.update(patch, (error) => (error ? reject(error) : resolve()));
  });
  const desired = [];
  twin.on('properties.desired', (patch) => desired.push(patch));
  await report({ serial: 'A7', grill: { __t: 'c', temperature: 20.5 } });

  const before = await service.getDigitalTwin(id);
  assert.deepStrictEqual([before.$dtId, before.$metadata.$model, before.serial, before.grill.temperature], [id, '', 'A7', 20.5]);
  const { eTag } = before._response.parsedHeaders;
  const patch = [{ op: 'add', path: '/grill/target', value: 180 }];
  await service.updateDigitalTwin(id, patch, eTag);
  await assert.rejects(service.updateDigitalTwin(id, patch, eTag), { statusCode: 412 });
  await until('the change', () => desired.some((one) => one.grill));
  const change = desired.find((one) => one.grill);
  assert.deepStrictEqual(change.grill, { __t: 'c', target: 180 });

  await report({ grill: { __t: 'c', target: { value: 180, ac: 200, av: change.$version, ad: 'heating' } } });
  const { grill } = await service.getDigitalTwin(id);
  const { desiredValue, desiredVersion, ackCode, ackVersion, ackDescription } = grill.$metadata.target;
  assert.deepStrictEqual(
    [grill.target, desiredValue, desiredVersion, ackCode, ackVersion, ackDescription],
    [180, 180, change.$version, 200, change.$version, 'heating'],
  );

  for (const name of ['reboot', 'grill*clean']) {
    device.onDeviceMethod(name, (request, response) => response.send(201, { name, given: request.payload }));
  }
  const options = { connectTimeoutInSeconds: 30, responseTimeoutInSeconds: 30 };
  const root = await service.invokeCommand(id, 'reboot', 3, options);
  assert.deepStrictEqual([root.xMsCommandStatuscode, root._response.parsedBody.given], [201, 3]);
  const component = await service.invokeComponentCommand(id, 'grill', 'clean', { minutes: 5 }, options);
  assert.deepStrictEqual(JSON.parse(component._response.bodyAsText), { name: 'grill*clean', given: { minutes: 5 } });
});
