// The kinds of endpoints and their fields, as in `storage/model/src/routing/endpoint/kind.rs`.
import { choicesOf } from "../../core/fields";
import type { Input } from "../../parts/input";

/** A field of an endpoint's document. */
export interface Setting extends Input {
  /** The command's option, if it is not the name in kebab case. */
  option?: string;
  /** The document's value for a typed 1. */
  unit?: number;
  /** Whether the document has an array, whose items are typed with commas between them. */
  isList?: boolean;
}

interface Kind {
  label: string;
  /** Its name in `roost endpoint create`, if that differs from its name in the document. */
  operand?: string;
  takesOnlyAlarms?: boolean;
  settings: Setting[];
}

const required = (name: string, label: string, placeholder: string): Setting => ({
  name,
  label,
  placeholder,
  required: true,
});
const optional = (name: string, label: string, rest?: Partial<Setting>): Setting => ({
  name,
  label,
  half: true,
  ...rest,
});
const advanced = (name: string, label: string, rest?: Partial<Setting>): Setting =>
  optional(name, label, { advanced: true, ...rest });
const url = (example: string): Setting => required("url", "URL", example);

const LOGIN = [optional("username", "User name"), optional("password", "Password", { type: "password" })];
const TOKEN = optional("token", "Token", { type: "password" });
const HEADERS = advanced("headers", "Headers", {
  type: "json",
  option: "header",
  half: false,
  placeholder: '{"x-api-key": "…"}',
});
const CONNECTION_STRING: Setting = {
  ...required("connectionString", "Connection string", ""),
  type: "password",
  option: "endpoint-connection-string",
};
const AZURE_MESSAGING = [
  CONNECTION_STRING,
  optional("entityPath", "Entity path", { hint: "If the connection string has none." }),
];
const FILES = [
  optional("encoding", "Encoding", { choices: { "": "Avro (default)", ...choicesOf(["AvroDeflate", "JSON"]) } }),
  optional("batchFrequencyInSeconds", "Seconds per file", {
    type: "number",
    option: "batch-frequency",
    placeholder: "300",
  }),
  advanced("maxChunkSizeInBytes", "File size in MiB", {
    type: "number",
    option: "chunk-size",
    unit: 2 ** 20,
    placeholder: "300",
  }),
  advanced("fileNameFormat", "File name format", { placeholder: "{iothub}/{partition}/{YYYY}/{MM}/{DD}/{HH}/{mm}" }),
];
const READINGS: Setting = {
  name: "readings",
  label: "Readings",
  isList: true,
  placeholder: "energy, temperature",
  hint: "Sends the readings of these measurements instead of bodies. Leave it empty for whole messages.",
  refusal: /\breadings\b/i,
};
const NOTIFICATIONS = [
  optional("after", "Send after", { placeholder: "15m", hint: "Only alarms that stay unacknowledged for so long." }),
  optional("repeat", "Remind every", { placeholder: "4h", hint: "Until the alarm is acknowledged or cleared." }),
  advanced("timeZone", "Time zone", { placeholder: "UTC", suggestions: Intl.supportedValuesOf("timeZone") }),
  advanced("dashboardUrl", "Dashboard's address", { hint: "For a link at the end of the text." }),
];
const COMMON = [
  advanced("maxMessageSizeInBytes", "Largest message in bytes", { type: "number", option: "max-message-size" }),
  advanced("caCertificate", "CA certificate", { type: "file", half: false }),
  advanced("clientCertificate", "Client certificate", { type: "file", half: false }),
  advanced("clientKey", "Client key", { type: "file", half: false }),
];

export const KINDS: Record<string, Kind> = {
  http: {
    label: "Webhook",
    settings: [
      url("https://example.com/hook"),
      TOKEN,
      optional("signingKey", "Signing key", { type: "password" }),
      ...LOGIN.map((setting) => ({ ...setting, advanced: true })),
      HEADERS,
      advanced("maxBatchSize", "Events per request", { type: "number", placeholder: "1" }),
      advanced("maxConcurrency", "Concurrent requests per partition", { type: "number", placeholder: "128" }),
    ],
  },
  mail: {
    label: "Mail",
    takesOnlyAlarms: true,
    settings: [
      { ...url("smtp://mail.example.com"), hint: "smtp:// uses STARTTLS on port 587, and smtps:// TLS on port 465." },
      required("from", "From", "roost@example.com"),
      { ...required("to", "To", "ops@example.com, lead@example.com"), isList: true },
      ...LOGIN,
      ...NOTIFICATIONS,
      advanced("toTag", "Tag with more recipients", { placeholder: "contact" }),
      advanced("domains", "Their domains", { placeholder: "example.com", isList: true }),
    ],
  },
  chat: {
    label: "Chat",
    takesOnlyAlarms: true,
    settings: [
      { ...url("https://hooks.slack.com/services/…"), hint: "Its path is a secret, which the hub keeps but never shows." },
      optional("format", "Format", {
        required: true,
        choices: { "": "Choose", slack: "Slack or Mattermost", teams: "Teams", telegram: "Telegram", text: "ntfy" },
      }),
      optional("chatId", "Chat id", { hint: "Only for Telegram." }),
      ...NOTIFICATIONS,
      { ...TOKEN, advanced: true },
    ],
  },
  alertmanager: {
    label: "Alertmanager",
    takesOnlyAlarms: true,
    settings: [
      {
        ...url("http://alertmanager.example.com:9093"),
        hint: "It sends alarms on by e-mail, chat or pager. Separate the instances of a cluster by commas.",
      },
      ...LOGIN,
      { ...TOKEN, advanced: true },
      HEADERS,
    ],
  },
  kafka: {
    label: "Kafka",
    settings: [
      url("kafkas://broker.example.com:9093"),
      required("topic", "Topic", "telemetry"),
      ...LOGIN,
      advanced("mechanism", "SASL mechanism", {
        choices: { "": "PLAIN (default)", ...choicesOf(["SCRAM-SHA-256", "SCRAM-SHA-512"]) },
      }),
    ],
  },
  postgresql: {
    label: "PostgreSQL",
    settings: [url("postgresql://db.example.com/iot"), required("table", "Table", "events"), ...LOGIN],
  },
  objects: {
    label: "Object store or folder",
    settings: [
      url("s3://bucket/prefix, gs://bucket, folder://archive or hub://archive"),
      optional("username", "Access key id"),
      optional("password", "Secret access key", { type: "password" }),
      ...FILES,
      advanced("serviceUrl", "Service URL", { placeholder: "https://minio:9000" }),
      advanced("region", "Region", { placeholder: "us-east-1" }),
      advanced("credentials", "Google service account key", { type: "file", half: false }),
    ],
  },
  mqtt: {
    label: "MQTT broker",
    settings: [
      url("mqtts://broker.example.com"),
      required("topic", "Topic", "iot/{deviceId}"),
      ...LOGIN,
      advanced("encoding", "Encoding", { choices: { "": "The body only", JSON: "JSON with properties" } }),
    ],
  },
  amqp: {
    label: "AMQP broker",
    settings: [url("amqps://rabbit.example.com"), required("address", "Address", "/queues/alarms"), ...LOGIN],
  },
  nats: {
    label: "NATS JetStream",
    settings: [
      url("tls://nats.example.com"),
      required("subject", "Subject", "iot.{deviceId}"),
      ...LOGIN,
      TOKEN,
      advanced("credentials", "Credentials file", { type: "file", half: false }),
    ],
  },
  influxdb: {
    label: "InfluxDB",
    settings: [
      url("https://influx.example.com:8086/api/v2/write?org=acme&bucket=iot"),
      optional("measurement", "Measurement", { placeholder: "telemetry" }),
      TOKEN,
      ...LOGIN,
    ],
  },
  storageContainers: {
    label: "Azure Blob Storage",
    operand: "storage-container",
    settings: [CONNECTION_STRING, required("containerName", "Container", "events"), ...FILES],
  },
  eventHubs: { label: "Azure Event Hubs", operand: "eventhub", settings: AZURE_MESSAGING },
  serviceBusQueues: { label: "Azure Service Bus queue", operand: "servicebus-queue", settings: AZURE_MESSAGING },
  serviceBusTopics: { label: "Azure Service Bus topic", operand: "servicebus-topic", settings: AZURE_MESSAGING },
};

export const settingsOf = (kind = ""): Setting[] => [
  ...(KINDS[kind]?.settings ?? []),
  ...(KINDS[kind]?.takesOnlyAlarms ? [] : [READINGS]),
  ...COMMON,
];
