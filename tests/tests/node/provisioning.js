'use strict';
// The provisioning SDKs for Node: the service enrolls, and devices register over each transport, connect and send.

const assert = require('node:assert');
const { execFileSync } = require('node:child_process');
const crypto = require('node:crypto');
const fs = require('node:fs');
const { inspect, promisify } = require('node:util');
const { Client, Message } = require('azure-iot-device');
const hubTransport = require('azure-iot-device-amqp');
const { ProvisioningDeviceClient } = require('azure-iot-provisioning-device');
const { Amqp, AmqpWs } = require('azure-iot-provisioning-device-amqp');
const { Http } = require('azure-iot-provisioning-device-http');
const { Mqtt, MqttWs } = require('azure-iot-provisioning-device-mqtt');
const { ProvisioningServiceClient } = require('azure-iot-provisioning-service');
const { SymmetricKeySecurityClient } = require('azure-iot-security-symmetric-key');
const { X509Security } = require('azure-iot-security-x509');
const { main } = require('./lib');

const TRANSPORTS = [Mqtt, MqttWs, Amqp, AmqpWs, Http];
const initialTwin = { tags: { line: 2 }, properties: { desired: { interval: 30 } } };

const derive = (key, id) => crypto.createHmac('sha256', Buffer.from(key, 'base64')).update(id).digest('base64');

function x509(given, id) {
  const pem = fs.readFileSync(`${given.folder}/${id}.pem`, 'utf8');
  const key = /-----BEGIN PRIVATE KEY-----[^-]*-----END PRIVATE KEY-----/.exec(pem)[0];
  return { cert: pem.replace(key, ''), key };
}

function register(place, Transport, id, secret) {
  const security = secret.cert ? new X509Security(id, secret) : new SymmetricKeySecurityClient(id, secret);
  return ProvisioningDeviceClient.create(place.hostName, place.idScope, new Transport(), security).register();
}

async function boot(given, place, Transport, id, secret) {
  const state = await register(place, Transport, id, secret);
  assert.deepStrictEqual([state.status, state.deviceId], ['assigned', id]);
  const credential = secret.cert ? 'x509=true' : `SharedAccessKey=${secret}`;
  const text = `HostName=${state.assignedHub};DeviceId=${state.deviceId};${credential}`;
  const device = Client.fromConnectionString(text, hubTransport.Amqp);
  await device.setOptions({ ca: given.ca, ...(secret.cert ? secret : {}) });
  await device.open();
  assert.strictEqual((await device.getTwin()).properties.desired.interval, 30);
  await device.sendEvent(new Message('hello'));
  await device.close();
}

async function story(given, place, service, groupKey, Transport, number) {
  const [single, derived, own, issued] = ['Key', 'Derived', 'own', 'root'].map((kind) => `${given.name}-${kind}-${number}`);
  const withKeys = { type: 'symmetricKey', symmetricKey: { primaryKey: '', secondaryKey: '' } };
  await service.createOrUpdateIndividualEnrollment({ registrationId: single, attestation: withKeys, initialTwin });
  const keys = (await service.getIndividualEnrollmentAttestationMechanism(single)).responseBody.symmetricKey;
  // The C SDK's tools write a certificate as PEM in base64.
  const certificate = Buffer.from(x509(given, own).cert).toString('base64');
  const attestation = { type: 'x509', x509: { clientCertificates: { primary: { certificate } } } };
  await service.createOrUpdateIndividualEnrollment({ registrationId: own, attestation, initialTwin });
  await Promise.all([
    boot(given, place, Transport, single, keys.primaryKey),
    boot(given, place, Transport, derived, derive(groupKey, derived)),
    boot(given, place, Transport, own, x509(given, own)),
    boot(given, place, Transport, issued, x509(given, issued)),
  ]);
  const stranger = `${given.name}-stranger-${number}`;
  // The SDK passes CONNACK 5 and a refused link on as they are, and reports a failed SASL as a missing connection.
  const refusals = [5, 'amqp:unauthorized-access', 'UnauthorizedError', 'NotConnectedError'];
  const isUnauthorized = (error) => [error.code, error.condition, error.name].some((one) => refusals.includes(one)) || assert.fail(inspect(error));
  await assert.rejects(register(place, Transport, single, derive(groupKey, single)), isUnauthorized);
  // The SDK takes a refused link for an open one, attaches another, and abandons that. If the second refusal then arrives
  // before the session's end, as it can over WebSocket, the SDK closes its own socket and waits on it until its timeout.
  const isLost = (error) => Transport === AmqpWs && error.name === 'TimeoutError';
  await assert.rejects(register(place, Transport, stranger, x509(given, stranger)), (error) => isLost(error) || isUnauthorized(error));
}

async function all(query) {
  const items = [];
  while (query.hasMoreResults) items.push(...(await query.next(query.continuationToken)).responseBody);
  return items;
}

async function manage(service, name) {
  const members = await all(service.createEnrollmentGroupDeviceRegistrationStateQuery({ query: '*' }, `${name}-keys`, 2));
  assert.deepStrictEqual(members.map((one) => one.deviceId).sort(), TRANSPORTS.map((_, number) => `${name}-Derived-${number}`));
  await service.deleteDeviceRegistrationState(members[0]);
  await assert.rejects(service.getDeviceRegistrationState(members[0].registrationId), (error) => error.response.statusCode === 404);

  const mine = (await all(service.createIndividualEnrollmentQuery({ query: '*' }, 4))).filter((one) => one.registrationId.startsWith(name));
  assert.strictEqual(mine.length, 2 * TRANSPORTS.length);
  const disabled = mine.map((one) => ({ ...one, provisioningStatus: 'disabled' }));
  // The SDK's own promise for this call never settles.
  const bulk = promisify(service.runBulkEnrollmentOperation.bind(service));
  const change = { mode: 'updateIfMatchETag', enrollments: disabled };
  assert.deepStrictEqual(await bulk(change), { isSuccessful: true, errors: [] });
  const stale = (await bulk(change)).errors;
  assert.deepStrictEqual(stale.map((error) => error.errorCode), mine.map(() => 412001));
  await service.deleteIndividualEnrollment((await service.getIndividualEnrollment(mine[0].registrationId)).responseBody);

  const groups = await all(service.createEnrollmentGroupQuery({ query: 'SELECT *' }, 1));
  const own = groups.filter((one) => one.enrollmentGroupId.startsWith(name));
  assert.strictEqual(own.length, 2);
  for (const group of own) await service.deleteEnrollmentGroup(group);
}

main(async (given) => {
  const env = { ROOST_CONNECTION_STRING: given.owner, ROOST_CA: process.env.NODE_EXTRA_CA_CERTS };
  const place = JSON.parse(execFileSync(given.roost, ['provisioning', 'show', '--json'], { env }));
  const service = ProvisioningServiceClient.fromConnectionString(given.owner);
  const enrollmentGroupId = `${given.name}-keys`;
  await service.createOrUpdateEnrollmentGroup({ enrollmentGroupId, attestation: { type: 'symmetricKey' }, initialTwin });
  const groupKey = (await service.getEnrollmentGroupAttestationMechanism(enrollmentGroupId)).responseBody.symmetricKey.primaryKey;
  const attestation = { type: 'x509', x509: { caReferences: { primary: given.name } } };
  await service.createOrUpdateEnrollmentGroup({ enrollmentGroupId: given.name, attestation, initialTwin });
  await Promise.all(TRANSPORTS.map((Transport, number) => story(given, place, service, groupKey, Transport, number)));
  await manage(service, given.name);
});
