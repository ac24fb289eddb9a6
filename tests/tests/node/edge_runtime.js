'use strict';
// The requests of the IoT Edge runtime, as the sources of iotedge (55353a6) and iot-identity-service (a6b1d16) make them.

const assert = require('node:assert');
const crypto = require('node:crypto');
const fs = require('node:fs');
const https = require('node:https');
const mqtt = require('mqtt');
const rhea = require('rhea');
const { until } = require('./lib');

const encode = encodeURIComponent;
const newKey = () => crypto.randomBytes(32).toString('base64');

function sign(audience, key) {
  const expiry = Math.floor(Date.now() / 1000) + 3600;
  const signature = crypto.createHmac('sha256', Buffer.from(key, 'base64')).update(`${audience}\n${expiry}`).digest('base64');
  return `SharedAccessSignature sr=${audience}&sig=${encode(signature)}&se=${expiry}`;
}

/** `a` or `a/m` as a path. */
function pathOf(identity) {
  const [device, module] = identity.split('/');
  return `/devices/${encode(device)}${module ? `/modules/${encode(module)}` : ''}`;
}

/** The hub, and its owner. Requests go to its nodes in turn. */
class Hub {
  static async open(given) {
    const hub = Object.assign(new Hub(), { nodes: given.nodes.split(','), token: given.token, turn: 0 });
    hub.ca = fs.readFileSync(given.trust, 'utf8');
    hub.name = (await hub.call('GET', '/admin/hub')).name;
    return hub;
  }

  node() {
    return this.nodes[this.turn++ % this.nodes.length];
  }

  request(method, path, token, body, extra = {}) {
    const headers = { Authorization: token, 'Content-Type': 'application/json; charset=utf-8', ...extra };
    return new Promise((resolve, reject) => {
      const request = https.request({ host: this.node(), method, path, headers, ca: this.ca }, async (response) => {
        const text = Buffer.concat(await response.toArray()).toString();
        resolve({ status: response.statusCode, body: text ? JSON.parse(text) : null });
      });
      request.on('error', reject).end(body && JSON.stringify(body));
    });
  }

  async call(method, path, body, headers) {
    const answer = await this.request(method, path, this.token, body, headers);
    assert.ok(answer.status < 300, `${method} ${path}: ${JSON.stringify(answer)}`);
    return answer.body;
  }

  leaf(id, parent) {
    return this.call('PUT', pathOf(id), { deviceId: id, deviceScope: parent?.device.deviceScope });
  }

  async gateway(id, parent) {
    const parentScopes = parent ? [parent.device.deviceScope] : [];
    const device = await this.call('PUT', pathOf(id), { deviceId: id, capabilities: { iotEdge: true }, parentScopes });
    const gateway = new Gateway(this, device);
    await gateway.setKeys('$edgeHub');
    return gateway;
  }

  async change(id, fields) {
    await this.call('PUT', pathOf(id), { ...(await this.call('GET', pathOf(id))), ...fields }, { 'If-Match': '*' });
  }
}

class Gateway {
  constructor(hub, device) {
    Object.assign(this, { hub, device, id: device.deviceId });
  }

  /** A request of the identity service about a module, with the device's own key. */
  identityService(method, module, fields, headers) {
    const token = sign(encode(`${this.hub.name}/devices/${this.id}`), this.device.authentication.symmetricKey.primaryKey);
    const path = `${pathOf(`${this.id}/${module}`)}?api-version=2017-11-08-preview`;
    return this.hub.request(method, path, token, fields && { moduleId: module, deviceId: this.id, ...fields }, headers);
  }

  async setKeys(module, primaryKey = newKey()) {
    const symmetricKey = { primaryKey, secondaryKey: newKey() };
    const answer = await this.identityService('PUT', module, { authentication: { symmetricKey, type: 'sas' } }, { 'If-Match': '*' });
    assert.strictEqual(answer.status, 200, JSON.stringify(answer));
    if (module !== '$edgeHub') return;
    // `SasTokenHelper.cs` encodes the ids twice. For HTTPS, `CommonModule.cs` has already encoded them once.
    const signFor = (ids) => sign(encode(`${this.hub.name}${pathOf(ids.join('/'))}`), symmetricKey.primaryKey);
    this.token = signFor([this.id, module]);
    this.httpsToken = signFor([this.id, module].map(encode));
  }

  ask(method, call, body, headers) {
    const path = `${pathOf(this.id)}/modules/$edgeHub/${call}?api-version=2020-06-30-preview`;
    return this.hub.request(method, path, this.httpsToken, body, headers);
  }

  get(link) {
    return this.hub.request('GET', link, this.httpsToken);
  }

  /** All pages of the scope of the first device in the chain. */
  async scope(authChain) {
    const pages = [];
    let continuationLink;
    do {
      const answer = await this.ask('POST', 'devicesAndModulesInTargetDeviceScope', { pageSize: 10, continuationLink, authChain });
      pages.push(scopeOf(answer));
      continuationLink = answer.body.continuationLink;
    } while (continuationLink);
    return pages;
  }

  /** A session over MQTT for the first identity in the chain. */
  async mqtt(chain) {
    const [identity] = chain.split(';');
    const client = await mqtt.connectAsync({
      protocol: 'mqtts', host: this.hub.node(), port: 8883, ca: this.hub.ca, protocolVersion: 4, reconnectPeriod: 0,
      clientId: identity, password: this.token,
      username: `${this.hub.name}/${identity}/?api-version=2020-09-30&DeviceClientType=EdgeHub&auth-chain=${encode(chain)}`,
    });
    client.received = [];
    client.on('message', (topic, body) => client.received.push({ topic, body: body.toString() }));
    client.on('error', () => {});
    return client;
  }

  async amqp() {
    const upstream = new Upstream(this);
    await until('credit for tokens', () => upstream.cbs.sendable());
    return upstream;
  }
}

/** One AMQP connection for many identities, each with a session of its own. */
class Upstream {
  constructor(gateway) {
    Object.assign(this, { gateway, waiting: new Map() });
    const { hub } = gateway;
    this.connection = rhea.create_container().connect({
      host: hub.node(), port: 5671, transport: 'tls', ca: hub.ca, hostname: hub.name, reconnect: false,
    });
    this.connection.on('disconnected', () => { this.gone = true; });
    this.cbs = this.connection.open_sender('$cbs');
    this.connection.open_receiver('$cbs').on('message', ({ message }) => {
      this.waiting.get(message.correlation_id)(message.application_properties['status-code']);
    });
  }

  /** Puts the gateway's token under the identity's audience, and returns the status. */
  async put(identity) {
    const id = crypto.randomUUID();
    const answered = new Promise((resolve) => this.waiting.set(id, resolve));
    const name = `${this.gateway.hub.name}${pathOf(identity)}`;
    this.cbs.send({
      message_id: id, to: '$cbs', reply_to: 'cbs', body: this.gateway.token,
      application_properties: { operation: 'put-token', type: 'servicebus.windows.net:sastoken', name },
    });
    return answered;
  }

  /** The links of the first identity in the chain. */
  async open(chain) {
    const [identity] = chain.split(';');
    assert.strictEqual(await this.put(identity), 200, identity);
    const session = this.connection.create_session();
    session.begin();
    const link = (role, path, extra) => {
      const address = `amqps://${this.gateway.hub.name}${pathOf(identity)}${path}`;
      const properties = { 'com.microsoft:auth-chain': chain, 'com.microsoft:client-version': 'EdgeHub', ...extra };
      const opened = session[`open_${role}`]({ name: crypto.randomUUID(), [role === 'sender' ? 'target' : 'source']: address, properties });
      Object.assign(opened, { accepted: 0, received: [] });
      opened.on('accepted', () => { opened.accepted += 1; });
      opened.on('message', ({ message }) => opened.received.push(message));
      for (const end of ['error', 'close']) opened.on(`${role}_${end}`, () => { opened.why = opened.error?.condition ?? 'closed'; });
      return opened;
    };
    const pair = (path, kind) => {
      const extra = { 'com.microsoft:channel-correlation-id': `${kind}:${crypto.randomUUID()}` };
      return { sender: link('sender', path, extra), receiver: link('receiver', path, extra) };
    };
    return { events: link('sender', '/messages/events'), pair };
  }
}

/** Sends a message, and says whether it was accepted before the link ended. */
async function send(link, message) {
  const before = link.accepted;
  await until('credit', () => link.sendable() || link.why);
  if (!link.why) link.send(message);
  await until('an outcome', () => link.accepted > before || link.why);
  return link.accepted > before;
}

/** The ids in an answer about a scope. The runtime requires all three members. */
function scopeOf({ status, body }) {
  assert.strictEqual(status, 200, JSON.stringify(body));
  assert.deepStrictEqual(Object.keys(body).sort(), ['continuationLink', 'devices', 'modules']);
  return [...body.devices.map((one) => one.deviceId), ...body.modules.map((one) => `${one.deviceId}/${one.moduleId}`)].sort();
}

const data = (value) => ({ body: rhea.message.data_section(Buffer.from(JSON.stringify(value))) });

module.exports = { Hub, data, newKey, pathOf, scopeOf, send };
