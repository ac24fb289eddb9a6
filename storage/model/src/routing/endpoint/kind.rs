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
    Mail,
    Chat,
}

type Names = &'static [&'static str];

/// The URL schemes and fields that a kind accepts.
pub(super) struct Shape {
    pub(super) schemes: Names,
    pub(super) required: Names,
    optional: Names,
    kind: EndpointType,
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
const WEBHOOK_FIELDS: Names = &[
    "username",
    "password",
    "token",
    "headers",
    "signingKey",
    "maxBatchSize",
    "maxConcurrency",
];
const OBJECT_FIELDS: Names = &[
    "serviceUrl",
    "region",
    "username",
    "password",
    "credentials",
];
const NOTIFICATION_FIELDS: Names = &["timeZone", "dashboardUrl", "after", "repeat"];

impl EndpointType {
    pub fn writes_files(self) -> bool {
        matches!(self, Self::StorageContainers | Self::Objects)
    }

    /// Returns whether it sends text about alarms to people.
    pub fn notifies(self) -> bool {
        matches!(self, Self::Mail | Self::Chat)
    }

    pub fn takes_only_alarms(self) -> bool {
        self.notifies() || self == Self::Alertmanager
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
            Self::Http => (&["https", "http"], &["url"], WEBHOOK_FIELDS),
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
            Self::Objects => (&["s3", "gs", "folder", "hub"], &["url"], OBJECT_FIELDS),
            Self::Alertmanager => (
                &["https", "http"],
                &["url"],
                &["username", "password", "token", "headers"],
            ),
            Self::Mail => (
                &["smtps", "smtp"],
                &["url", "from", "to"],
                &["username", "password", "toTag", "domains"],
            ),
            Self::Chat => (
                &["https", "http"],
                &["url", "format"],
                &["urlPath", "chatId", "username", "password", "token"],
            ),
        };
        Shape {
            schemes,
            required,
            optional,
            kind: self,
        }
    }
}

impl Shape {
    /// Returns the fields that the kind accepts, besides `name`.
    pub(super) fn fields(&self) -> Vec<&'static str> {
        let when = |applies, names: Names| if applies { names } else { &[] };
        [
            self.required,
            self.optional,
            when(self.kind.writes_files(), FILE_FIELDS),
            when(self.kind.notifies(), NOTIFICATION_FIELDS),
            when(!self.kind.takes_only_alarms(), &["readings"]),
            COMMON_FIELDS,
        ]
        .concat()
    }
}
