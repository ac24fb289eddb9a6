// Fills a hub with values that are long, but ordinary.
"use strict";

const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const mqtt = require("mqtt");
const { KEY, until } = require("./hub");

const DEVICE = "hamburg-altona.warehouse_03.coldroom_12.compressor_0004a30b001c0530";
const PLUG = "tasmota_warehouse03_loadingdock_heater_8C4B14A7F2D0";
const JOB = "compressor_firmware_2027_01_northern_warehouses";
const FIELD = "evaporatorOutletTemperatureCelsius";
const SITE = "Hamburg-Altona Tiefkühllogistikzentrum, Halle 3";
const ERROR = "download of https://firmware.example.com/compressors/2027.01.3/controller-armv7.signed.bin failed: no space left";
const CONDITION = `tags.site = '${SITE}' AND properties.reported.firmwareVersion != '2027.01.3-rc.2+build.20270104'`;
const NAME = "northern_warehouses_refrigeration_maintenance";

async function addDevices(hub) {
  await hub.register(DEVICE);
  await hub.call("PUT", `/devices/${DEVICE}/modules/${NAME}`, {});
  const label = "Compressor of cold room 12 (frozen fish), behind the loading dock";
  await hub.call("PATCH", `/twins/${DEVICE}`, { tags: { name: label, label, site: SITE } });
  await hub.call("PUT", `/devices/${DEVICE}_old`, { status: "disabled", statusReason: ERROR });
  await hub.deadLetter(DEVICE, ERROR);
  await hub.call("PUT", `/admin/files/${DEVICE}/diagnostics/2027-01-04T12-00-00Z_controller_crash_report.tar.gz`, "x");
  const client = await hub.connect(DEVICE);
  client.apply = () => ({ firmware: { state: "failed", error: ERROR } });
  client.report({ firmwareVersion: "2026.11.2-rc.1+build.20261118" });
  for (const value of [-18.25, -12.5, 1234.567]) await client.send({ [FIELD]: value, lastError: ERROR });
  await hub.call("POST", `/devices/${DEVICE}/messages/devicebound`, { command: "install", reason: ERROR });

  const login = { username: PLUG, password: "a long enough password" };
  await hub.register(PLUG);
  await hub.call("PUT", `/devices/${PLUG}/mqtt`, { profile: "tasmota", primaryPassword: login.password });
  const plug = await mqtt.connectAsync(`mqtts://${hub.host}:8883`, { ...login, ca: hub.ca, reconnectPeriod: 0 });
  hub.clients.push(plug);
  const body = JSON.stringify({ ENERGY: { TotalStartTime: "2026-03-01T08:00:00", ApparentPower: 1840 }, Error: ERROR });
  await plug.publishAsync(`tele/${PLUG}/SENSOR`, body, { qos: 1, retain: true });
}

async function addRoutes(hub, webhook) {
  const url = `http://${hub.host}:${webhook.address().port}/integrations/refrigeration/v2/telemetry`;
  const condition = `STARTS_WITH($connectionDeviceId, 'hamburg-altona.warehouse_03') OR $body.${FIELD} > -15`;
  await hub.call("PUT", "/admin/routing", {
    endpoints: { http: [NAME, "billing"].map((name) => ({ name, url })) },
    routes: [
      { name: NAME, source: "DeviceMessages", condition, endpointNames: [NAME] },
      { name: "everything", source: "DeviceMessages", endpointNames: ["events"] },
    ],
    enrichments: [{ key: "responsibleMaintenanceContractor", value: SITE, endpointNames: [NAME, "billing"] }],
  });
}

async function addRules(hub) {
  await hub.call("PUT", "/measurements/evaporator_outlet_temperature", { unit: "°C", sources: [{ path: FIELD }] });
  await hub.call("PUT", `/alarms/rules/${NAME}`, { raiseWhen: `$body.${FIELD} > -15`, severity: "critical" });
  await hub.call("PUT", `/alarms/rules/${NAME}_silent`, { silentFor: "1h", targetCondition: `tags.site = '${SITE}'` });
  await hub.call("PUT", `/configurations/${JOB}`, {
    id: JOB,
    priority: 10,
    targetCondition: CONDITION,
    labels: { responsibleTeam: NAME },
    content: { deviceContent: { "properties.desired.defrostIntervalInMinutes": 360 } },
    metrics: { queries: { compressorsWithCurrentFirmware: `SELECT deviceId FROM devices WHERE ${CONDITION}` } },
  });
}

async function addAccess(hub, provider) {
  const attestation = { type: "symmetricKey", symmetricKey: { primaryKey: KEY, secondaryKey: KEY } };
  await hub.call("PUT", `/enrollmentGroups/${NAME}`, { enrollmentGroupId: NAME, attestation });
  await hub.call("PUT", `/enrollments/${DEVICE}`, { registrationId: DEVICE, deviceId: DEVICE, attestation });
  await hub.call("PUT", `/admin/policies/${NAME}`, { rights: "RegistryRead, ServiceConnect" });
  await hub.call("PUT", `/admin/certificates/${NAME}/issuance`, {});
  await hub.call("PUT", `/messages/events/consumerGroups/${NAME}`);
  const issuer = "northern-warehouses-staff";
  await hub.call("PUT", `/admin/issuers/${issuer}`, {
    url: provider.url,
    caCertificate: fs.readFileSync(provider.ca, "utf8"),
    audience: "api://6e74172b-be56-4843-9ff4-e66a39bb12e3",
    clientId: "6e74172b-be56-4843-9ff4-e66a39bb12e3",
  });
  await hub.call("POST", "/admin/roles", { role: "registry-contributor", issuer, group: `/logistics/${NAME}` });
  const customers = [NAME, "acme"];
  await hub.call("POST", "/admin/roles", { role: "twin-contributor", issuer, group: `/customers/${NAME}`, customers });
  await hub.call("POST", "/admin/blocked-users", { issuer, subject: "AAAAAAAAAAAAAAAAAAAAAIkzqFVrSaSaFHy782bbtaQ" });
}

async function fillHub(hub, provider) {
  const webhook = http.createServer((_, response) => response.writeHead(422).end(ERROR));
  await once(webhook.listen(0, hub.host).unref(), "listening");
  await addRoutes(hub, webhook);
  await addRules(hub);
  await addAccess(hub, provider);
  await addDevices(hub);
  await hub.call("POST", "/alarms/mutes", { deviceIds: [PLUG], duration: "1h", note: ERROR });
  await hub.call("PUT", `/jobs/v2/${JOB}`, {
    type: "scheduleUpdateTwin",
    queryCondition: CONDITION,
    updateTwin: { properties: { desired: { firmware: { url: ERROR.split(" ")[2] } } } },
    rollout: {
      waves: ["1", "100%"],
      succeedWhen: "properties.reported.firmware.state = 'installed'",
      failWhen: "properties.reported.firmware.state = 'failed'",
    },
  });
  await until("the alarm", async () => (await hub.call("GET", "/alarms")).alarms.length);
  await until("the refusal", async () => (await hub.request("GET", "/admin/routing/health")).text.includes("422"));
}

module.exports = { DEVICE, fillHub, JOB, NAME, PLUG };
