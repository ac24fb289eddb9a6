'use strict';
// IoT Edge gateways and the devices below them. `--story` names one of the stories.

const assert = require('node:assert');
const rhea = require('rhea');
const { Hub, data, newKey, pathOf, scopeOf, send } = require('./edge_runtime');
const { main, until } = require('./lib');

const runtimeOf = (id) => [id, `${id}/$edgeAgent`, `${id}/$edgeHub`];
const assertRefused = ({ status, body }, what) => assert.deepStrictEqual([status, body.errorCode], [401, 401003], what);
const assertNoConnection = (connecting) => assert.rejects(connecting, { code: 5 });

async function overMqtt(hub, gateway, chain) {
  const [identity] = chain.split(';');
  const twin = pathOf(identity).replace('/devices', '/twins');
  const client = await gateway.mqtt(chain);
  const next = async (start) => {
    const find = () => client.received.find(({ topic }) => topic.startsWith(start));
    await until(start, find);
    return find();
  };
  await client.subscribeAsync(['$iothub/twin/res/#', '$iothub/twin/PATCH/properties/desired/#', '$iothub/methods/POST/#']);
  await client.publishAsync(`${pathOf(identity).slice(1)}/messages/events/`, '{}', { qos: 1 });
  await client.publishAsync('$iothub/twin/PATCH/properties/reported/?$rid=1', '{"over":"mqtt"}');
  await next('$iothub/twin/res/204');
  const patched = await hub.call('PATCH', twin, { properties: { desired: { rate: 1 } } });
  assert.strictEqual(patched.properties.reported.over, 'mqtt');
  assert.strictEqual(JSON.parse((await next('$iothub/twin/PATCH')).body).rate, 1);
  const invoked = hub.call('POST', `${twin}/methods`, { methodName: 'ping', connectTimeoutInSeconds: 30 });
  const { topic } = await next('$iothub/methods/POST/ping');
  await client.publishAsync(`$iothub/methods/res/200/?${topic.split('?')[1]}`, '"pong"');
  assert.deepStrictEqual(await invoked, { status: 200, payload: 'pong' });
  await client.endAsync();
}

async function overAmqp(hub, upstream, chain) {
  const [identity] = chain.split(';');
  const path = pathOf(identity).replace('/devices', '/twins');
  const { events, pair } = await upstream.open(chain);
  assert.ok(await send(events, data({})), `${identity}: ${events.why}`);
  const twin = pair('/twin', 'twin');
  const message_annotations = { operation: 'PATCH', resource: '/properties/reported' };
  await send(twin.sender, { correlation_id: 'report', message_annotations, ...data({ over: 'amqp' }) });
  await until('the answer of the twin', () => twin.receiver.received.length);
  assert.strictEqual((await hub.call('GET', path)).properties.reported.over, 'amqp');
  const methods = pair('/methods/devicebound', 'methods');
  const invoked = hub.call('POST', `${path}/methods`, { methodName: 'ping', connectTimeoutInSeconds: 30 });
  await until('a method', () => methods.receiver.received.length);
  const { correlation_id } = methods.receiver.received[0];
  const application_properties = { 'IoThub-status': rhea.types.wrap_int(200) };
  await send(methods.sender, { correlation_id, application_properties, ...data('pong') });
  assert.deepStrictEqual(await invoked, { status: 200, payload: 'pong' });
  assert.strictEqual(await upstream.put(identity), 200, 'a renewal');
  assert.ok(await send(events, data({})), `${identity}: ${events.why}`);
}

const stories = {
  async gateway(hub) {
    const top = await hub.gateway('edge-one');
    const leaf = await hub.leaf('edge-one-leaf', top);
    await hub.leaf('edge-one-off', top);
    await hub.change('edge-one-off', { status: 'disabled' });

    // The identity service takes no other status than 200, also for a new module.
    assert.strictEqual((await top.identityService('PUT', 'filter', {})).status, 200);
    await top.setKeys('filter');

    const all = [...runtimeOf('edge-one'), 'edge-one/filter', 'edge-one-leaf', 'edge-one-off'].sort();
    assert.deepStrictEqual(await top.scope('edge-one'), [all]);
    const one = (target) => top.ask('POST', 'getDeviceAndModuleOnBehalfOf', { ...target, authChain: 'edge-one' });
    const [found] = (await one({ targetDeviceId: 'edge-one-leaf' })).body.devices;
    assert.deepStrictEqual([found.authentication, found.parentScopes], [leaf.authentication, [top.device.deviceScope]]);
    assert.deepStrictEqual(scopeOf(await one({ targetDeviceId: 'edge-one', targetModuleId: 'filter' })), ['edge-one', 'edge-one/filter']);

    // With NestedEdgeEnabled=false.
    const get = (call) => top.get(`/devices/edge-one/modules/$edgeHub/${call}&api-version=2018-08-30-preview`);
    assert.deepStrictEqual(scopeOf(await get('devicesAndModulesInDeviceScope?deviceCount=10&continuationToken=')), all);
    assert.deepStrictEqual(scopeOf(await get('deviceAndModuleInDeviceScope?targetDeviceId=edge-one-leaf&targetModuleId=')), ['edge-one-leaf']);

    const upstream = await top.amqp();
    for (const identity of ['edge-one/$edgeHub', 'edge-one/filter', 'edge-one-leaf']) {
      if (!identity.includes('$')) await overMqtt(hub, top, `${identity};edge-one`);
      await overAmqp(hub, upstream, `${identity};edge-one`);
    }
    assert.strictEqual(await upstream.put('edge-one-off'), 401);

    // The runtime requires both thumbprints.
    const thumbprint = 'AB'.repeat(32);
    for (const given of ['primaryThumbprint', 'secondaryThumbprint']) {
      await hub.change('edge-one-leaf', { authentication: { type: 'selfSigned', x509Thumbprint: { [given]: thumbprint } } });
      for (const { body } of [await one({ targetDeviceId: 'edge-one-leaf' }), await get('devicesAndModulesInDeviceScope?deviceCount=10')]) {
        const { authentication } = body.devices.find(({ deviceId }) => deviceId === 'edge-one-leaf');
        assert.deepStrictEqual(Object.values(authentication.x509Thumbprint), [thumbprint, thumbprint]);
      }
    }
  },

  async nested(hub) {
    const top = await hub.gateway('edge-top');
    const child = await hub.gateway('edge-child', top);
    await hub.leaf('edge-low', child);
    const authChain = 'edge-child;edge-top';
    assert.deepStrictEqual(await top.scope('edge-top'), [[...runtimeOf('edge-top'), 'edge-child'].sort()]);
    assert.deepStrictEqual(await top.scope(authChain), [[...runtimeOf('edge-child'), 'edge-low'].sort()]);
    for (const chain of [authChain, 'edge-top']) {
      const answer = await top.ask('POST', 'getDeviceAndModuleOnBehalfOf', { targetDeviceId: 'edge-low', authChain: chain });
      assert.deepStrictEqual(scopeOf(answer), ['edge-low']);
    }

    // The child's identity service, through its parent, which writes the module as the C# SDK does.
    const module = {
      moduleId: 'filter', deviceId: 'edge-child', generationId: null, etag: null, connectionState: 'Disconnected',
      connectionStateUpdatedTime: '0001-01-01T00:00:00', lastActivityTime: '0001-01-01T00:00:00', cloudToDeviceMessageCount: 0,
      authentication: null, managedBy: null,
    };
    assert.strictEqual((await top.ask('PUT', 'putModuleOnBehalfOf', { authChain, module })).status, 200);
    assert.strictEqual((await top.ask('PUT', 'putModuleOnBehalfOf', { authChain, module })).status, 409);
    const symmetricKey = { primaryKey: newKey(), secondaryKey: newKey() };
    module.authentication = { symmetricKey, x509Thumbprint: { primaryThumbprint: null, secondaryThumbprint: null }, type: 'sas' };
    assert.strictEqual((await top.ask('PUT', 'putModuleOnBehalfOf', { authChain, module }, { 'if-match': '*' })).status, 200);
    const read = () => top.ask('POST', 'getModuleOnBehalfOf', { authChain, targetModuleId: 'filter' });
    assert.deepStrictEqual((await read()).body.authentication.symmetricKey, symmetricKey);
    const listed = await top.ask('POST', 'getModulesOnTargetDevice', { authChain });
    assert.deepStrictEqual(listed.body.map((one) => one.moduleId), ['$edgeAgent', '$edgeHub', 'filter']);

    const upstream = await top.amqp();
    for (const identity of ['edge-low', 'edge-child/filter']) {
      await overMqtt(hub, top, `${identity};${authChain}`);
      await overAmqp(hub, upstream, `${identity};${authChain}`);
    }
    assert.strictEqual((await top.ask('POST', 'deleteModuleOnBehalfOf', { authChain, moduleId: 'filter' })).status, 204);
    assert.strictEqual((await read()).status, 404);

    // The top gateway reaches the deepest device that can be created.
    let lowest = child.device;
    const below = () => ({ capabilities: { iotEdge: true }, parentScopes: [lowest.deviceScope] });
    for (let above = 2; above <= 8; above++) lowest = await hub.call('PUT', `/devices/edge-deep-${above}`, below());
    const deepest = await top.ask('POST', 'getDeviceAndModuleOnBehalfOf', { targetDeviceId: 'edge-deep-8', authChain: 'edge-top' });
    assert.deepStrictEqual(scopeOf(deepest), ['edge-deep-8']);
    assert.strictEqual((await hub.request('PUT', '/devices/edge-deep-9', hub.token, below())).body.errorCode, 400028);
  },

  async strangers(hub) {
    const [own, other] = [await hub.gateway('edge-own'), await hub.gateway('edge-other')];
    const [left, right] = [await hub.gateway('edge-left', own), await hub.gateway('edge-right', own)];
    await Promise.all([hub.leaf('edge-foreign', other), hub.leaf('edge-orphan'), hub.leaf('edge-mine', right)]);
    const upstream = await own.amqp();
    for (const target of ['edge-foreign', 'edge-other', 'edge-orphan', 'edge-nobody']) {
      const authChain = `${target};edge-own`;
      assertRefused(await own.ask('POST', 'getDeviceAndModuleOnBehalfOf', { targetDeviceId: target, authChain: 'edge-own' }), target);
      assertRefused(await own.get(`/devices/edge-own/modules/$edgeHub/deviceAndModuleInDeviceScope?targetDeviceId=${target}`), target);
      assertRefused(await own.ask('PUT', 'putModuleOnBehalfOf', { authChain, module: { moduleId: 'm' } }), target);
      for (const call of ['devicesAndModulesInTargetDeviceScope', 'getModulesOnTargetDevice', 'getModuleOnBehalfOf', 'deleteModuleOnBehalfOf']) {
        assertRefused(await own.ask('POST', call, { authChain, moduleId: '$edgeHub', targetModuleId: '$edgeHub' }), `${call} ${target}`);
      }
      await assertNoConnection(own.mqtt(authChain));
      assert.strictEqual(await upstream.put(target), 401, target);
    }

    // A chain that is wrong or circular, although the target is below the caller.
    for (const authChain of ['edge-mine;edge-own', 'edge-mine;edge-left;edge-own', 'edge-mine;edge-right;edge-mine;edge-right;edge-own']) {
      assertRefused(await own.ask('POST', 'getModulesOnTargetDevice', { authChain }), authChain);
      await assertNoConnection(own.mqtt(authChain));
      const { events } = await upstream.open(authChain);
      assert.ok(!(await send(events, data({}))), authChain);
    }

    // A gateway reaches neither its parent nor its sibling's children, also not through its parent.
    assertRefused(await left.ask('POST', 'getModulesOnTargetDevice', { authChain: 'edge-own;edge-left' }));
    assertRefused(await own.ask('POST', 'getDeviceAndModuleOnBehalfOf', { targetDeviceId: 'edge-mine', authChain: 'edge-left;edge-own' }));
    for (const token of [other.token, other.httpsToken, hub.token]) {
      const path = '/devices/edge-own/modules/$edgeHub/getModulesOnTargetDevice';
      assertRefused(await hub.request('POST', path, token, { authChain: 'edge-own' }));
    }
  },

  async encodings(hub) {
    // Each id is the percent-encoded form of the one before, and all gateways have the same key.
    const key = newKey();
    const gateways = [];
    for (const id of ['edge-id:1', 'edge-id%3A1', 'edge-id%253A1']) {
      const gateway = await hub.gateway(id);
      await gateway.setKeys('$edgeHub', key);
      gateways.push(gateway);
    }
    for (const gateway of gateways) {
      const path = `${pathOf(gateway.id)}/modules/$edgeHub/devicesAndModulesInTargetDeviceScope`;
      const ask = (token) => hub.request('POST', path, token, { authChain: gateway.id });
      for (const token of [gateway.httpsToken, gateway.token]) assert.deepStrictEqual(scopeOf(await ask(token)), runtimeOf(gateway.id));
      for (const other of gateways.filter((one) => one !== gateway)) assertRefused(await ask(other.httpsToken), `${other.id} for ${gateway.id}`);
    }
  },

  async revocation(hub) {
    const elsewhere = await hub.gateway('edge-cut-elsewhere');
    const changes = {
      disabled: (top) => hub.change(top.id, { status: 'disabled' }),
      deleted: (top) => hub.call('DELETE', pathOf(top.id), undefined, { 'If-Match': '*' }),
      rekeyed: async (top) => {
        const { token, httpsToken } = top;
        await top.setKeys('$edgeHub');
        Object.assign(top, { token, httpsToken });
      },
      middle: (_, child) => hub.change(child.id, { status: 'disabled' }),
      moved: (_, child) => hub.change(child.id, { parentScopes: [elsewhere.device.deviceScope] }),
    };
    for (const [name, change] of Object.entries(changes)) {
      const top = await hub.gateway(`edge-cut-${name}`);
      const child = await hub.gateway(`${top.id}-child`, top);
      const below = [0, 1, 2, 3].map((number) => `${top.id}-${number}`);
      await Promise.all([...below.map((id) => hub.leaf(id, child)), hub.leaf(`${top.id}-beside`, top)]);
      const chains = [...below, `${child.id}/$edgeHub`].map((id) => `${id};${child.id};${top.id}`);
      const upstream = await top.amqp();
      const client = await top.mqtt(chains[0]);
      const links = await Promise.all([...chains.slice(1), `${top.id}-beside;${top.id}`].map(async (chain) => (await upstream.open(chain)).events));
      for (const link of links) assert.ok(await send(link, data({})), `${name}: ${link.why}`);
      const beside = links.pop();

      await change(top, child);
      const accepted = await Promise.all(links.map((link) => send(link, data({}))));
      assert.ok(!accepted.includes(true), `${name}: ${accepted}`);
      await until(`${name}: the end of the MQTT session`, () => !client.connected);
      assert.strictEqual(await send(beside, data({})), ['middle', 'moved'].includes(name), name);
      await assertNoConnection(top.mqtt(chains[0]));
      const scope = await top.ask('POST', 'devicesAndModulesInTargetDeviceScope', { authChain: `${child.id};${top.id}` });
      if (name === 'middle') assert.deepStrictEqual(scopeOf(scope), runtimeOf(child.id));
      else assert.ok([401, 403].includes(scope.status), `${name}: ${scope.status}`);
    }
  },

  async many(hub) {
    const top = await hub.gateway('edge-many');
    const ids = Array.from({ length: 1010 }, (_, number) => `edge-many-${number}`);
    for (let first = 0; first < ids.length; first += 100) {
      const devices = ids.slice(first, first + 100).map((id) => ({ id, importMode: 'create', deviceScope: top.device.deviceScope }));
      await hub.call('POST', '/devices', devices);
    }
    const all = [...runtimeOf(top.id), ...ids].sort();
    const pages = await top.scope(top.id);
    assert.deepStrictEqual([pages.length, pages.flat().sort()], [2, all]);
    const first = await top.get(`/devices/${top.id}/modules/$edgeHub/devicesAndModulesInDeviceScope?deviceCount=10&continuationToken=`);
    assert.deepStrictEqual([...scopeOf(first), ...scopeOf(await top.get(first.body.continuationLink))].sort(), all);

    const upstream = await top.amqp();
    const links = [];
    for (let next = 0; next < 1000; next += 50) {
      await Promise.all(ids.slice(next, next + 50).map(async (id) => {
        const { events } = await upstream.open(`${id};${top.id}`);
        assert.ok(await send(events, data({})), `${id}: ${events.why}`);
        links.push(events);
      }));
    }
    assert.ok(links.every((link) => !link.why));
    await hub.change(top.id, { status: 'disabled' });
    await until('the end of all links', () => links.every((link) => link.why));
  },
};

main(async (given) => stories[given.story](await Hub.open(given)));
