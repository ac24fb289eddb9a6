'use strict';
// Jobs, configurations, and import and export jobs against Azurite, with the unmodified service SDK.

const assert = require('node:assert');
const { spawn } = require('node:child_process');
const crypto = require('node:crypto');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { ContainerClient, ContainerSASPermissions, StorageSharedKeyCredential } = require('@azure/storage-blob');
const { Client } = require('azure-iot-device');
const { Amqp } = require('azure-iot-device-amqp');
const { JobClient, Registry } = require('azure-iothub');
const { main } = require('./lib');

const ACCOUNT = 'roost';
const KEY = crypto.randomBytes(32).toString('base64');

/** Reads until the result is accepted, and returns it. */
async function poll(read, accept) {
  const deadline = Date.now() + 180000;
  for (;;) {
    const found = await read();
    if (accept(found)) return found;
    assert.ok(Date.now() < deadline, `gave up waiting for ${accept}: ${JSON.stringify(found)}`);
    await sleep(50);
  }
}

const hasEnded = (job) => ['completed', 'failed', 'cancelled'].includes(job.status);
const ended = (jobs, id) => poll(async () => (await jobs.getJob(id)).jobStatus, hasEnded);
const desired = async (registry, id) => (await registry.getTwin(id)).responseBody.properties.desired;

async function rows(query) {
  const found = [];
  while (query.hasMoreResults) found.push(...(await query.next(query.continuationToken)).result);
  return found;
}

async function twinJob({ registry, jobs, name, ids, condition }) {
  const id = `${name}-twin`;
  const patch = { etag: '*', properties: { desired: { interval: 60 } } };
  const before = await desired(registry, ids[0]);
  await jobs.scheduleTwinUpdate(id, condition, patch, new Date(), 120);
  const job = await ended(jobs, id);
  assert.strictEqual(job.status, 'completed');
  const counts = { deviceCount: 2, succeededCount: 2, failedCount: 0, runningCount: 0, pendingCount: 0 };
  assert.deepStrictEqual(job.deviceJobStatistics, { ...counts, canceledCount: 0 });
  for (const device of ids) {
    const after = await desired(registry, device);
    assert.deepStrictEqual([after.interval, after.$version], [60, before.$version + 1]);
  }
  await assert.rejects(jobs.scheduleTwinUpdate(id, condition, patch, new Date(), 120), (error) => {
    return error.response.statusCode === 409;
  });
}

async function methodJob({ registry, jobs, name, ids, host }) {
  const id = `${name}-method`;
  const call = { methodName: 'reboot', payload: { delay: 5 }, responseTimeoutInSeconds: 60 };
  await jobs.scheduleDeviceMethod(id, `deviceId = '${ids[0]}'`, call, new Date(), 120);

  // The device connects after the job has begun.
  const key = (await registry.get(ids[0])).responseBody.authentication.symmetricKey.primaryKey;
  const device = Client.fromConnectionString(`HostName=${host};DeviceId=${ids[0]};SharedAccessKey=${key}`, Amqp);
  const payloads = [];
  await device.open();
  device.onDeviceMethod('reboot', (request, response) => {
    payloads.push(request.payload);
    response.send(200, { rebooting: true }, assert.ifError);
  });
  assert.strictEqual((await ended(jobs, id)).deviceJobStatistics.succeededCount, 1);
  assert.deepStrictEqual(payloads, [{ delay: 5 }]);
  const records = await rows(registry.createQuery(`SELECT * FROM devices.jobs WHERE devices.jobs.jobId = '${id}'`));
  assert.deepStrictEqual(
    records.map((record) => [record.deviceId, record.status, record.outcome.deviceMethodResponse]),
    [[ids[0], 'completed', { status: 200, payload: { rebooting: true } }]],
  );
  await device.close();
}

async function futureJob({ registry, jobs, name, ids, condition }) {
  const id = `${name}-future`;
  const listed = async (type, status) =>
    (await rows(jobs.createQuery(type, status, 1))).map((job) => job.jobId).filter((found) => found.startsWith(name));
  const start = new Date(Date.now() + 3600000);
  const { jobStatus } = await jobs.scheduleTwinUpdate(id, condition, { properties: { desired: { late: 1 } } }, start, 60);
  assert.strictEqual(jobStatus.status, 'queued');
  assert.deepStrictEqual(await listed('scheduleUpdateTwin', 'scheduled'), [id]);
  assert.deepStrictEqual(await listed('scheduleDeviceMethod', 'completed'), [`${name}-method`]);
  await jobs.cancelJob(id);
  assert.strictEqual((await ended(jobs, id)).status, 'cancelled');
  assert.deepStrictEqual(await listed('scheduleUpdateTwin', 'cancelled'), [id]);
  assert.strictEqual((await desired(registry, ids[0])).late, undefined);
}

async function configurations({ registry, name, ids, condition }) {
  const content = { deviceContent: { 'properties.desired.climate': { unit: 'C', limits: { high: 30.5 } } } };
  const metrics = { queries: { all: `SELECT deviceId FROM devices WHERE ${condition}` } };
  const labels = { team: 'pumps' };
  await registry.addConfiguration({ id: name, targetCondition: condition, priority: 10, labels, content, metrics });
  const read = async () => (await registry.getConfiguration(name)).responseBody;
  const found = await poll(read, (one) => one.systemMetrics.results.appliedCount === 2);
  assert.deepStrictEqual([found.content.deviceContent, found.labels], [content.deviceContent, labels]);
  assert.deepStrictEqual([found.systemMetrics.results.targetedCount, found.metrics.results], [2, { all: 2 }]);
  assert.deepStrictEqual((await desired(registry, ids[1])).climate, content.deviceContent['properties.desired.climate']);

  const narrower = { ...found, targetCondition: `deviceId = '${ids[0]}'` };
  const updated = (await registry.updateConfiguration({ ...narrower }, false)).responseBody;
  assert.notStrictEqual(updated.etag, found.etag);
  await assert.rejects(registry.updateConfiguration({ ...narrower }, false), { name: 'InvalidEtagError' });
  await poll(
    () => desired(registry, ids[1]),
    (properties) => properties.climate === undefined,
  );
  const listed = (await registry.getConfigurations()).responseBody.find((one) => one.id === name);
  assert.strictEqual(listed.targetCondition, narrower.targetCondition);

  await registry.removeConfiguration(name);
  await assert.rejects(read(), (error) => error.response.statusCode === 404);
  assert.strictEqual((await desired(registry, ids[0])).climate.unit, 'C');
}

/** Starts Azurite on a free port, until this program ends, and returns a new container in it. */
async function azurite() {
  const program = require.resolve('azurite/dist/src/blob/main.js');
  const options = ['--blobPort', '0', '--inMemoryPersistence', '--skipApiVersionCheck', '--disableTelemetry', '--silent'];
  options.push('--loose'); // The device SDK's old storage client sends a header that Azurite refuses otherwise.
  const env = { ...process.env, AZURITE_ACCOUNTS: `${ACCOUNT}:${KEY}` };
  const server = spawn(process.execPath, [program, ...options], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  process.on('exit', () => server.kill('SIGKILL'));
  for await (const line of createInterface(server.stdout)) {
    const address = /listens on (http:\S+)/.exec(line);
    if (!address) continue;
    const container = new ContainerClient(`${address[1]}/${ACCOUNT}/registry`, new StorageSharedKeyCredential(ACCOUNT, KEY));
    await container.create();
    return container;
  }
  throw new Error('Azurite ended before it listened');
}

async function importAndExport({ registry, name, ids }, container) {
  const expiresOn = new Date(Date.now() + 3600000);
  const url = await container.generateSasUrl({ permissions: ContainerSASPermissions.parse('rwd'), expiresOn });
  const finished = async (started) => {
    const { jobId } = await started;
    return poll(() => registry.getJob(jobId), hasEnded);
  };
  const lines = async (blob) => {
    const text = (await container.getBlobClient(blob).downloadToBuffer()).toString();
    return text.split('\n').filter(Boolean).map((line) => JSON.parse(line));
  };

  const exported = await finished(registry.exportDevicesToBlob(url, false));
  assert.deepStrictEqual([exported.status, exported.progress], ['completed', 100]);
  const own = (await lines('devices.txt')).filter((line) => ids.includes(line.id));
  assert.deepStrictEqual(own.map((line) => line.id).sort(), ids);

  // The first is created again, and the second is in the way.
  await registry.delete(own[0].id);
  const text = own.map((line) => `${JSON.stringify({ ...line, importMode: 'create' })}\n`).join('');
  await container.getBlockBlobClient('devices.txt').uploadData(Buffer.from(text));
  assert.strictEqual((await finished(registry.importDevicesFromBlob(url, url))).status, 'completed');
  const again = (await registry.get(own[0].id)).responseBody;
  assert.deepStrictEqual(again.authentication.symmetricKey, own[0].authentication.symmetricKey);
  assert.deepStrictEqual((await registry.getTwin(own[0].id)).responseBody.tags, { fleet: name });
  assert.deepStrictEqual((await lines('importErrors.log')).map((line) => line.deviceId), [own[1].id]);

  const signature = crypto.randomBytes(16).toString('hex');
  const refused = await finished(registry.exportDevicesToBlob(url.replace(/sig=[^&]*/, `sig=${signature}`), true));
  assert.strictEqual(refused.status, 'failed');
  assert.match(refused.failureReason, /AuthorizationFailure/);
  const listed = (await registry.listJobs()).responseBody;
  assert.ok(listed.some((job) => job.jobId === refused.jobId));
  assert.doesNotMatch(JSON.stringify([exported, refused, listed]), new RegExp(`sig=|${signature}`));
}

main(async ({ owner, name }) => {
  const registry = Registry.fromConnectionString(owner);
  const hub = {
    registry,
    name,
    jobs: JobClient.fromConnectionString(owner),
    host: /HostName=([^;]*)/.exec(owner)[1],
    ids: [`${name}-0`, `${name}-1`],
    condition: `tags.fleet = '${name}'`,
  };
  for (const deviceId of hub.ids) {
    await registry.create({ deviceId });
    await registry.updateTwin(deviceId, { tags: { fleet: name } }, '*');
  }
  for (const story of [twinJob, methodJob, futureJob, configurations]) await story(hub);
  await importAndExport(hub, await azurite());
});
