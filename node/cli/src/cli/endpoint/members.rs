//! The options of `roost endpoint create` and `update`. The hub checks which of them apply to each kind.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use roost::files;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::cli::input::read_secret;

const NOTIFICATIONS: &str = "Mail and chat";

#[derive(Debug, Args)]
pub(super) struct SettingArgs {
    /// The endpoint's URL, or @FILE; docs/guides/endpoints.md has the form for each kind
    #[arg(long, help_heading = "Where")]
    url: Option<String>,
    /// The connection string of Azure Storage, Event Hubs or Service Bus; a secret
    #[arg(long, value_name = "STRING", help_heading = "Where")]
    endpoint_connection_string: Option<String>,
    /// The event hub, queue or topic, if the connection string has none
    #[arg(long, value_name = "NAME", help_heading = "Where")]
    entity_path: Option<String>,
    /// The container in Azure Storage
    #[arg(long, value_name = "NAME", help_heading = "Where")]
    container_name: Option<String>,
    /// The Kafka or MQTT topic; for MQTT it may contain {deviceId}, {moduleId}, {source} and {topic}
    #[arg(long, help_heading = "Where")]
    topic: Option<String>,
    /// The NATS subject, with the same placeholders as an MQTT topic
    #[arg(long, help_heading = "Where")]
    subject: Option<String>,
    /// The target of the AMQP link, such as /queues/alarms
    #[arg(long, help_heading = "Where")]
    address: Option<String>,
    /// The PostgreSQL table, which must exist
    #[arg(long, help_heading = "Where")]
    table: Option<String>,
    /// The InfluxDB measurement for whole messages [default: telemetry]
    #[arg(long, help_heading = "Where")]
    measurement: Option<String>,
    /// The URL of an object store other than Amazon's or Google's, such as https://minio:9000
    #[arg(long, value_name = "URL", help_heading = "Where")]
    service_url: Option<String>,
    /// The S3 region [default: us-east-1]
    #[arg(long, help_heading = "Where")]
    region: Option<String>,

    /// The user name; for S3, the access key id
    #[arg(long, value_name = "NAME", help_heading = "Signing in")]
    username: Option<String>,
    /// The password; for S3, the secret access key
    #[arg(long, value_name = "SECRET", help_heading = "Signing in")]
    password: Option<String>,
    /// Kafka's SASL mechanism: PLAIN (the default), SCRAM-SHA-256 or SCRAM-SHA-512
    #[arg(long, help_heading = "Signing in")]
    mechanism: Option<String>,
    /// The token for a webhook, ntfy, Alertmanager, InfluxDB or NATS
    #[arg(long, value_name = "SECRET", help_heading = "Signing in")]
    token: Option<String>,
    /// A .creds file of NATS, or the JSON key of a Google service account
    #[arg(long, value_name = "FILE", help_heading = "Signing in")]
    credentials: Option<PathBuf>,
    /// The key that signs a webhook's requests, as specified by Standard Webhooks
    #[arg(long, value_name = "SECRET", help_heading = "Signing in")]
    signing_key: Option<String>,
    /// An extra header for a webhook or Alertmanager; may be repeated, and replaces all previous headers
    #[arg(long, value_name = "NAME:SECRET", help_heading = "Signing in")]
    pub(super) header: Vec<String>,
    /// The CA of the endpoint's server [default: each node's system CAs]
    #[arg(long, value_name = "FILE", help_heading = "Signing in")]
    ca_certificate: Option<PathBuf>,
    /// The certificate that the hub presents
    #[arg(long, value_name = "FILE", help_heading = "Signing in")]
    client_certificate: Option<PathBuf>,
    /// The private key of the client certificate
    #[arg(long, value_name = "FILE", help_heading = "Signing in")]
    client_key: Option<PathBuf>,

    /// Send the readings of these measurements instead of bodies; separated by commas
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        help_heading = "Sending"
    )]
    readings: Option<Vec<String>>,
    /// The file format: Avro (the default), AvroDeflate or JSON. For MQTT, JSON sends records with properties
    #[arg(long, help_heading = "Sending")]
    encoding: Option<String>,
    /// The pattern of file names [default: {iothub}/{partition}/{YYYY}/{MM}/{DD}/{HH}/{mm}]
    #[arg(long, value_name = "FORMAT", help_heading = "Sending")]
    file_name_format: Option<String>,
    /// The time span of each file, 1 to 720 [default: 300]
    #[arg(long, value_name = "SECONDS", help_heading = "Sending")]
    batch_frequency: Option<u32>,
    /// The size at which a file is closed, 1 to 500 [default: 300]
    #[arg(long, value_name = "MIB", help_heading = "Sending")]
    chunk_size: Option<u32>,
    /// The maximum number of events in one webhook request [default: 1]
    #[arg(long, value_name = "COUNT", help_heading = "Sending")]
    max_batch_size: Option<u32>,
    /// The maximum number of each partition's concurrent webhook requests, 1 to 128 [default: 128]
    #[arg(long, value_name = "COUNT", help_heading = "Sending")]
    max_concurrency: Option<u32>,
    /// Larger messages are dead-lettered
    #[arg(long, value_name = "BYTES", help_heading = "Sending")]
    max_message_size: Option<u32>,
    /// Where delivery starts: `earliest`, or a time [default: when its first route is enabled]
    #[arg(long, value_name = "TIME", help_heading = "Sending")]
    start_at: Option<String>,

    #[command(flatten)]
    notifications: NotificationArgs,
}

#[derive(Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
struct NotificationArgs {
    /// The sender of mails
    #[arg(long, value_name = "ADDRESS", help_heading = NOTIFICATIONS)]
    from: Option<String>,
    /// The recipients of all mails; separated by commas
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',', help_heading = NOTIFICATIONS)]
    to: Option<Vec<String>>,
    /// A tag with up to five more recipients, who get the alarms of its device
    #[arg(long, value_name = "TAG", help_heading = NOTIFICATIONS)]
    to_tag: Option<String>,
    /// The domains in which those recipients may be, or `any`; separated by commas
    #[arg(long, value_name = "DOMAINS", value_delimiter = ',', help_heading = NOTIFICATIONS)]
    domains: Option<Vec<String>>,
    /// The chat's format: slack (also for Mattermost), teams, telegram, or text (for ntfy)
    #[arg(long, value_parser = ["slack", "teams", "telegram", "text"], hide_possible_values = true, help_heading = NOTIFICATIONS)]
    format: Option<String>,
    /// The chat or channel in Telegram
    #[arg(long, value_name = "ID", allow_negative_numbers = true, help_heading = NOTIFICATIONS)]
    chat_id: Option<String>,
    /// Send only alarms that stay unacknowledged for this long, such as 15m
    #[arg(long, value_name = "DURATION", help_heading = NOTIFICATIONS)]
    after: Option<String>,
    /// Remind of unacknowledged alarms at this interval, such as 4h
    #[arg(long, value_name = "DURATION", help_heading = NOTIFICATIONS)]
    repeat: Option<String>,
    /// The zone of the times in the text, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true, help_heading = NOTIFICATIONS)]
    time_zone: Option<String>,
    /// The dashboard's address, for a link at the end of the text
    #[arg(long, value_name = "URL", help_heading = NOTIFICATIONS)]
    dashboard_url: Option<String>,
}

impl SettingArgs {
    /// Returns the given options as JSON fields, reading any files that they name.
    pub(super) fn read(&self) -> anyhow::Result<Map<String, Value>> {
        let secret = |given: &Option<String>| given.as_deref().map(read_secret).transpose();
        let file = |path: &Option<PathBuf>| path.as_deref().map(files::read).transpose();
        let headers = self.header.iter().map(|header| {
            let (name, value) = header
                .split_once(':')
                .context("--header takes NAME:VALUE")?;
            Ok((name.trim().to_owned(), json!(read_secret(value.trim())?)))
        });
        let headers = headers.collect::<anyhow::Result<Map<_, _>>>()?;
        let start_at = self.start_at.as_deref();
        let start_at = start_at.map(|text| crate::time::start_position("--start-at", text));
        let fields = [
            ("url", json!(secret(&self.url)?)),
            (
                "connectionString",
                json!(secret(&self.endpoint_connection_string)?),
            ),
            ("entityPath", json!(self.entity_path)),
            ("containerName", json!(self.container_name)),
            ("topic", json!(self.topic)),
            ("subject", json!(self.subject)),
            ("address", json!(self.address)),
            ("table", json!(self.table)),
            ("measurement", json!(self.measurement)),
            ("serviceUrl", json!(self.service_url)),
            ("region", json!(self.region)),
            ("username", json!(self.username)),
            ("password", json!(secret(&self.password)?)),
            ("mechanism", json!(self.mechanism)),
            ("token", json!(secret(&self.token)?)),
            ("credentials", json!(file(&self.credentials)?)),
            ("signingKey", json!(secret(&self.signing_key)?)),
            ("headers", json!((!headers.is_empty()).then_some(headers))),
            ("caCertificate", json!(file(&self.ca_certificate)?)),
            ("clientCertificate", json!(file(&self.client_certificate)?)),
            ("clientKey", json!(file(&self.client_key)?)),
            (
                "readings",
                json!(
                    self.readings
                        .as_ref()
                        .map(|all| Vec::from_iter(all.iter().filter(|it| !it.is_empty())))
                ),
            ),
            ("encoding", json!(self.encoding)),
            ("fileNameFormat", json!(self.file_name_format)),
            ("batchFrequencyInSeconds", json!(self.batch_frequency)),
            (
                "maxChunkSizeInBytes",
                json!(self.chunk_size.map(|size| u64::from(size) << 20)),
            ),
            ("maxBatchSize", json!(self.max_batch_size)),
            ("maxConcurrency", json!(self.max_concurrency)),
            ("maxMessageSizeInBytes", json!(self.max_message_size)),
            ("startAt", json!(start_at.transpose()?)),
        ];
        let mut given: Map<String, Value> = serde_json::from_value(json!(self.notifications))?;
        given.extend(fields.map(|(key, value)| (key.to_owned(), value)));
        given.retain(|_, value| !value.is_null());
        Ok(given)
    }
}
