'use strict';
// The Event Hubs client asks for an event, a consumer group and a stream that do not exist, and does not retry.

const assert = require('assert');
const { EventHubConsumerClient } = require('@azure/event-hubs');
const { main } = require('./lib');

const TIMEOUT_MS = 90000;

/** The first error of a reader. */
const refused = (events, group, startPosition) =>
  new Promise((resolve, reject) => {
    const client = new EventHubConsumerClient(group, events);
    const late = setTimeout(() => reject(new Error('no error in time')), TIMEOUT_MS);
    const subscription = client.subscribe(
      '0',
      {
        processEvents: async () => {},
        processError: async (error) => {
          clearTimeout(late);
          subscription.close().then(() => client.close());
          resolve(error);
        },
      },
      { startPosition },
    );
  });

main(async (given) => {
  const beyond = { offset: '9000000000000' };
  const missing = 'MessagingEntityNotFoundError';
  const old = given.events.replace(/EntityPath=.*/, 'EntityPath=iothub-ehub-old-1-2');
  for (const [events, group, place, code, told] of [
    [given.events, '$Default', beyond, 'ArgumentError', 'there is no event 9000000000000'],
    [given.events, 'nobody', { offset: '-1' }, missing, '$Default'],
    [old, '$Default', { offset: '-1' }, missing, `EntityPath=${given.stream}`],
  ]) {
    const error = await refused(events, group, place);
    assert.strictEqual(error.code, code, String(error));
    assert.ok(error.message.includes(told), error.message);
    assert.strictEqual(error.retryable, false);
  }

  const client = new EventHubConsumerClient('$Default', old);
  await assert.rejects(client.getPartitionIds(), (error) => {
    assert.strictEqual(error.code, missing, String(error));
    assert.ok(error.message.includes(`EntityPath=${given.stream}`), error.message);
    return true;
  });
  await client.close();
});
