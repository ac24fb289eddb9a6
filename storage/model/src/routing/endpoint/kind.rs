//! Endpoint kinds and their fields.

use serde::Serialize;

/// An endpoint kind, named after its list in the routing document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EndpointType {
    EventHubs,
    ServiceBusQueues,
    ServiceBusTopics,
    StorageContainers,
    Http,
    Kafka,
    Postgresql,
    Mqtt,
    Amqp,
    Nats,
    Influxdb,
    Objects,
    Alertmanager,
}

type Names = &'static [&'static str];

/// The URL schemes and fields that a kind accepts.
pub(super) struct Shape {
    pub(super) schemes: Names,
    pub(super) required: Names,
    optional: Names,
    writes_files: bool,
    takes_readings: bool,
}

const COMMON_FIELDS: Names = &[
    "caCertificate",
    "clientCertificate",
    "clientKey",
    "maxMessageSizeInBytes",
    "startAt",
    "isPaused",
];
const FILE_FIELDS: Names = &[
    "encoding",
    "fileNameFormat",
    "batchFrequencyInSeconds",
    "maxChunkSizeInBytes",
];

impl EndpointType {
    pub fn writes_files(self) -> bool {
        matches!(self, Self::StorageContainers | Self::Objects)
    }

    pub(super) fn shape(self) -> Shape {
        let (schemes, required, optional): (Names, Names, Names) = match self {
            Self::EventHubs | Self::ServiceBusQueues | Self::ServiceBusTopics => (
                &[],
                &["connectionString"],
                &["authenticationType", "entityPath"],
            ),
            Self::StorageContainers => (
                &[],
                &["connectionString", "containerName"],
                &["authenticationType"],
            ),
            Self::Http => (
                &["https", "http"],
                &["url"],
                &[
                    "username",
                    "password",
                    "token",
                    "headers",
                    "signingKey",
                    "maxBatchSize",
                ],
            ),
            Self::Kafka => (
                &["kafkas", "kafka"],
                &["url", "topic"],
                &["username", "password", "mechanism"],
            ),
            Self::Postgresql => (
                &["postgresql", "postgres"],
                &["url", "username", "table"],
                &["password"],
            ),
            Self::Mqtt => (
                &["mqtts", "mqtt"],
                &["url", "topic"],
                &["username", "password", "encoding"],
            ),
            Self::Amqp => (
                &["amqps", "amqp"],
                &["url", "address"],
                &["username", "password"],
            ),
            Self::Nats => (
                &["tls", "nats"],
                &["url", "subject"],
                &["username", "password", "token", "credentials"],
            ),
            Self::Influxdb => (
                &["https", "http"],
                &["url"],
                &["measurement", "username", "password", "token"],
            ),
            Self::Objects => (
                &["s3", "gs", "folder", "hub"],
                &["url"],
                &[
                    "serviceUrl",
                    "region",
                    "username",
                    "password",
                    "credentials",
                ],
            ),
            Self::Alertmanager => (
                &["https", "http"],
                &["url"],
                &["username", "password", "token", "headers"],
            ),
        };
        Shape {
            schemes,
            required,
            optional,
            writes_files: self.writes_files(),
            takes_readings: self != Self::Alertmanager,
        }
    }
}

impl Shape {
    /// Returns the fields that the kind accepts, besides `name`.
    pub(super) fn fields(&self) -> Vec<&'static str> {
        let file_fields = if self.writes_files { FILE_FIELDS } else { &[] };
        let readings: Names = if self.takes_readings {
            &["readings"]
        } else {
            &[]
        };
        [
            self.required,
            self.optional,
            file_fields,
            readings,
            COMMON_FIELDS,
        ]
        .concat()
    }
}
