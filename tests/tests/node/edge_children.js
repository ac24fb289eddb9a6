'use strict';
// An IoT Edge gateway as its SDK speaks: all children on one AMQP connection, each with the token of `$edgeHub`.

const assert = require('node:assert');
const crypto = require('node:crypto');
const fs = require('node:fs');
const https = require('node:https');
const rhea = require('rhea');
const { main, until } = require('./lib');

const CHILDREN = 1000;
const TIMEOUT = 120000;

function token(resource, key, seconds, policy) {
  const [encoded, expiry] = [encodeURIComponent(resource), Math.floor(Date.now() / 1000) + seconds];
  const signature = crypto.createHmac('sha256', Buffer.from(key, 'base64')).update(`${encoded}\n${expiry}`).digest('base64');
  return `SharedAccessSignature sr=${encoded}&sig=${encodeURIComponent(signature)}&se=${expiry}${policy ? `&skn=${policy}` : ''}`;
}

function service(host, key, ca) {
  return (method, path, body, headers) => new Promise((resolve, reject) => {
    const all = { authorization: token(host, key, 600, 'iothubowner'), 'content-type': 'application/json', ...headers };
    https.request({ host, path, method, ca, headers: all }, async (answer) => {
      const text = Buffer.concat(await answer.toArray()).toString();
      if (answer.statusCode < 300) resolve(text && JSON.parse(text));
      else reject(new Error(`${path}: ${text}`));
    }).on('error', reject).end(body && JSON.stringify(body));
  });
}

class Gateway {
  constructor(host, ca) {
    this.host = host;
    this.answers = new Map();
    this.connection = rhea.create_container().connect({ host, port: 5671, transport: 'tls', ca, hostname: host, reconnect: false });
    this.cbs = this.connection.open_sender('$cbs');
    this.connection.open_receiver('$cbs').on('message', ({ message }) => {
      this.answers.get(message.correlation_id)(message.application_properties['status-code']);
    });
  }

  /** Gives the status for a token under a child's audience. */
  put(id, body) {
    const application_properties = { operation: 'put-token', name: `${this.host}/devices/${encodeURIComponent(id)}` };
    const message_id = crypto.randomUUID();
    this.cbs.send({ message_id, body, application_properties });
    return new Promise((resolve) => this.answers.set(message_id, resolve));
  }

  attach(id, chain) {
    const target = `/devices/${encodeURIComponent(id)}/messages/events`;
    const link = this.connection.open_sender({ target, properties: { 'com.microsoft:auth-chain': chain } });
    link.outcomes = [];
    link.on('sender_error', () => { link.why = link.error.condition; });
    link.on('accepted', () => link.outcomes.push('accepted'));
    link.on('rejected', ({ delivery }) => link.outcomes.push(delivery.remote_state.error.condition));
    return link;
  }

  /** Attaches again for as long as the hub says "later". */
  async connect(id) {
    for (;;) {
      const link = this.attach(id, `${id};gateway`);
      await new Promise((resolve) => link.once('sendable', resolve).once('sender_error', resolve));
      if (!link.why) return link;
      assert.ok(['amqp:link:detach-forced', 'com.microsoft:device-container-throttled'].includes(link.why), link.why);
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
  }
}

/** Gives the outcomes of so many messages on each link. */
async function send(links, count) {
  for (const link of links) {
    link.outcomes = [];
    for (let number = 0; number < count; number += 1) link.send({ body: rhea.message.data_section(Buffer.from('x')) });
  }
  await until('outcomes', () => links.every((link) => link.why || link.outcomes.length === count), TIMEOUT);
  return new Set(links.flatMap((link) => link.why || link.outcomes));
}

main(async (given) => {
  const [host, ca] = [/HostName=([^;]*)/.exec(given.owner)[1], fs.readFileSync(given.trust)];
  const call = service(host, /SharedAccessKey=(.*)$/.exec(given.owner)[1], ca);
  const top = await call('PUT', '/devices/gateway', { deviceId: 'gateway', capabilities: { iotEdge: true } });
  await call('PUT', '/devices/stranger', { deviceId: 'stranger' });
  const ids = Array.from({ length: CHILDREN }, (_, number) => `leaf:${number}`);
  for (let at = 0; at < CHILDREN; at += 100) {
    await call('POST', '/devices', ids.slice(at, at + 100).map((id) => ({ id, importMode: 'create', deviceScope: top.deviceScope })));
  }
  const key = (await call('GET', '/devices/gateway/modules/$edgeHub')).authentication.symmetricKey.primaryKey;
  const own = (seconds) => token(`${host}/devices/gateway/modules/%24edgeHub`, key, seconds);
  const gateway = new Gateway(host, ca);
  const putAll = async (seconds) => new Set(await Promise.all(ids.map((id) => gateway.put(id, own(seconds)))));

  assert.strictEqual(await gateway.put('stranger', own(600)), 401);
  assert.deepStrictEqual(await putAll(600), new Set([200]));
  const misled = gateway.attach(ids[0], `${ids[0]};stranger`);
  await until('the refusal of a wrong chain', () => misled.why);
  assert.strictEqual(misled.why, 'amqp:unauthorized-access');
  const links = await Promise.all(ids.map((id) => gateway.connect(id)));
  assert.deepStrictEqual(await send(links, 1), new Set(['accepted']));

  // A renewed token replaces the first: the session whose new token is short ends, and the others go on.
  assert.deepStrictEqual(await putAll(3600), new Set([200]));
  assert.strictEqual(await gateway.put(ids[CHILDREN - 1], own(5)), 200);
  const expiring = links.pop();
  await until('the end of its session', () => expiring.why, TIMEOUT);
  assert.deepStrictEqual(await send(links, 1), new Set(['accepted']));

  await call('PUT', '/devices/gateway', { ...top, status: 'disabled' }, { 'if-match': '*' });
  await until('the end of all sessions', () => links.every((link) => link.why), TIMEOUT);
});
