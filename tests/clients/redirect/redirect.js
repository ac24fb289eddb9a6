'use strict';
// The redirect must reach a program that listens for errors only after its link has opened.

const { strictEqual: equal } = require('node:assert');
const { once } = require('node:events');
const { Connection } = require('rhea-promise');

const { HUB_ADDRESS: host, HUB_TOKEN: password } = process.env;

/** @returns {Promise<void>} */
async function main() {
  // A redirect that comes too early can still win the race once.
  for (let attempt = 0; attempt < 10; attempt++) {
    const login = { username: 'iothubowner@sas.root.roost', password };
    const connection = await new Connection({ transport: 'tls', host, hostname: host, port: 5671, ...login }).open();
    const link = await connection.createReceiver({ source: { address: `amqps://${host}/messages/events/$management` } });
    await once(link, 'receiver_error', { signal: AbortSignal.timeout(20000) });
    equal(link.error.condition, 'amqp:link:redirect');
    equal(link.error.info.address, `amqps://${host}:5671/roost/$management`);
    await connection.close();
  }
}

main();
