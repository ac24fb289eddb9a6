'use strict';
// Uses the service and Event Hubs SDKs with a TokenCredential: once for each access token on standard input.

const assert = require('node:assert');
const readline = require('node:readline');
const { EventHubConsumerClient, earliestEventPosition } = require('@azure/event-hubs');
const { Client, Registry } = require('azure-iothub');
const { main } = require('./lib');

async function readEvent(given, credential) {
  const reader = new EventHubConsumerClient('$Default', given.host, given.stream, credential);
  const event = await new Promise((resolve, reject) => {
    const handlers = {
      processEvents: async (events) => events.length > 0 && resolve(events[0]),
      processError: async (error) => reject(error),
    };
    reader.subscribe(handlers, { startPosition: earliestEventPosition });
  });
  await reader.close();
  return event;
}

main(async (given) => {
  let token;
  // A token that is about to expire makes the registry client ask again for each request.
  const credential = (lifetime) => ({ getToken: async () => ({ token, expiresOnTimestamp: Date.now() + lifetime }) });
  const registry = Registry.fromTokenCredential(given.host, credential(1000));
  for await (token of readline.createInterface({ input: process.stdin })) {
    assert.strictEqual((await registry.getTwin(given.device)).responseBody.deviceId, given.device);
    const service = Client.fromTokenCredential(given.host, credential(3_600_000));
    await service.open();
    await service.send(given.device, 'from Node');
    await service.close();
    const event = await readEvent(given, credential(3_600_000));
    assert.strictEqual(event.systemProperties['iothub-connection-device-id'], given.device);
    console.log('done');
  }
});
