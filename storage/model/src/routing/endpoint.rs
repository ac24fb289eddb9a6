//! Endpoints in the routing document. The kind determines the allowed fields.

mod check;
mod connection_parts;
mod echo;
mod files;
mod invalid;
mod kind;
mod notification;
mod secrets;
mod servers;

use std::collections::BTreeMap;

use bincode::de::{Decode, Decoder};
use bincode::enc::{Encode, Encoder};
use bincode::error::{DecodeError, EncodeError};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};

use crate::codec::{Extension, Transient};
pub use connection_parts::ConnectionParts;
pub use files::{Encoding, FileSettings};
pub(super) use invalid::InvalidEndpoint;
pub use kind::EndpointType;
pub use notification::{ChatFormat, LABEL_KEY, RECIPIENTS_KEY, Schedule};

use super::lenient::{null_as_default, whole_number};
use super::secret::Secret;
use crate::time::Timestamp;

macro_rules! endpoint {
    (
        released { $($(#[$attribute:meta])* $field:ident $name:literal: $type:ty,)* }
        since_level_11 { $($(#[$added_attribute:meta])* $added:ident $added_name:literal: $added_type:ty,)* }
    ) => {
        /// A destination of routed messages. Fields are encoded by position: do not reorder them.
        #[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "camelCase", deny_unknown_fields, default)]
        pub struct Endpoint {
            /// The measurements whose readings the endpoint gets instead of bodies. Since level 11.
            #[serde(deserialize_with = "null_as_default", skip_serializing_if = "Extension::is_empty")]
            pub readings: Extension<String>,
            #[serde(deserialize_with = "null_as_default")]
            pub name: String,
            $(
                $(#[$attribute])*
                #[serde(rename = $name, skip_serializing_if = "Option::is_none")]
                pub $field: Option<$type>,
            )*
            $(
                $(#[$added_attribute])*
                #[serde(rename = $added_name, skip_serializing_if = "Option::is_none")]
                pub $added: Option<$added_type>,
            )*
            /// Set by the list that holds the endpoint, because only that tells whether `url` is a list of `http` URLs.
            #[serde(skip)]
            is_alertmanager: Transient<bool>,
            // Azure resource metadata that templates include. Accepted and ignored.
            #[serde(skip_serializing, deserialize_with = "ignore_value")]
            id: (),
            #[serde(skip_serializing, deserialize_with = "ignore_value")]
            subscription_id: (),
            #[serde(skip_serializing, deserialize_with = "ignore_value")]
            resource_group: (),
            #[serde(skip_serializing, deserialize_with = "ignore_value")]
            endpoint_uri: (),
            #[serde(skip_serializing, deserialize_with = "ignore_value")]
            identity: (),
        }

        impl Endpoint {
            /// Returns the names of the optional fields that are set.
            fn fields(&self) -> impl Iterator<Item = &'static str> {
                let readings = (!self.readings.is_empty()).then_some("readings");
                [$(self.$field.as_ref().map(|_| $name),)* $(self.$added.as_ref().map(|_| $added_name),)* readings].into_iter().flatten()
            }
        }

        impl Encode for Endpoint {
            fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
                let added = ($(self.$added.is_some())||*).then_some(($(&self.$added,)*));
                (&self.readings, &self.name, Extension(Vec::from_iter(added))).encode(encoder)?;
                $(self.$field.encode(encoder)?;)*
                Ok(())
            }
        }

        impl<Context> Decode<Context> for Endpoint {
            fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
                let (readings, name, Extension::<($(Option<$added_type>,)*)>(mut added)) = Decode::decode(decoder)?;
                let ($($added,)*) = added.pop().unwrap_or_default();
                Ok(Self { readings, name, $($field: Decode::decode(decoder)?,)* $($added,)* ..Self::default() })
            }
        }
    };
}

endpoint! {
    released {
        /// The server's URL, or a comma-separated list of URLs for Kafka, NATS and Alertmanager. A webhook's query string
        /// is a secret.
        #[serde(serialize_with = "secrets::serialize_url")]
        url "url": String,
        #[serde(serialize_with = "secrets::serialize_connection_string")]
        connection_string "connectionString": Secret,
        authentication_type "authenticationType": String,
        entity_path "entityPath": String,
        container_name "containerName": String,
        /// The Kafka or MQTT topic.
        topic "topic": String,
        /// The NATS subject.
        subject "subject": String,
        /// The target of an AMQP link.
        address "address": String,
        table "table": String,
        measurement "measurement": String,
        /// The URL of a store compatible with S3 or Google Cloud Storage.
        service_url "serviceUrl": String,
        region "region": String,
        username "username": String,
        password "password": Secret,
        /// Kafka's SASL mechanism.
        mechanism "mechanism": String,
        token "token": Secret,
        /// The content of a NATS credentials file, or the key of a Google service account.
        credentials "credentials": Secret,
        signing_key "signingKey": Secret,
        headers "headers": BTreeMap<String, Secret>,
        /// PEM certificates to trust instead of the system's CAs.
        ca_certificate "caCertificate": String,
        client_certificate "clientCertificate": String,
        client_key "clientKey": Secret,
        encoding "encoding": Encoding,
        file_name_format "fileNameFormat": String,
        #[serde(deserialize_with = "whole_number")]
        batch_frequency_in_seconds "batchFrequencyInSeconds": u32,
        #[serde(deserialize_with = "whole_number")]
        max_chunk_size_in_bytes "maxChunkSizeInBytes": u64,
        /// Maximum events per request to a webhook.
        #[serde(deserialize_with = "whole_number")]
        max_batch_size "maxBatchSize": u32,
        /// Larger messages are dead-lettered without being sent.
        #[serde(deserialize_with = "whole_number")]
        max_message_size_in_bytes "maxMessageSizeInBytes": u32,
        /// `earliest` or a time. A new value restarts delivery from that point.
        start_at "startAt": String,
        is_paused "isPaused": bool,
    }
    since_level_11 {
        /// The path and query of a chat's URL, which are a secret. They are moved here from `url`.
        url_path "urlPath": Secret,
        format "format": ChatFormat,
        /// The chat or channel in Telegram.
        chat_id "chatId": String,
        /// The sender of mails.
        from "from": String,
        /// The recipients of all mails.
        to "to": Vec<String>,
        /// The twin's tag that has further recipients for its device.
        to_tag "toTag": String,
        /// The domains in which those recipients may be, or `any`.
        domains "domains": Vec<String>,
        time_zone "timeZone": String,
        dashboard_url "dashboardUrl": String,
        /// How long an alarm must stay unacknowledged before its first notification.
        after "after": String,
        /// The interval between reminders.
        repeat "repeat": String,
        /// The maximum number of each partition's concurrent requests to a webhook.
        #[serde(deserialize_with = "whole_number")]
        max_concurrency "maxConcurrency": u32,
    }
}

bincode::impl_borrow_decode!(Endpoint);

impl Endpoint {
    pub(super) fn into_alertmanager(self) -> Self {
        Self {
            is_alertmanager: Transient(true),
            ..self
        }
    }

    /// Returns the addresses in `url`.
    ///
    /// # Errors
    /// Fails on an invalid URL. The message does not include the URL.
    pub fn urls(&self) -> Result<Vec<url::Url>, String> {
        self.parse_urls()
            .map_err(|error| format!("url is invalid: {error}"))
    }

    fn parse_urls(&self) -> Result<Vec<url::Url>, url::ParseError> {
        self.addresses().map(str::parse).collect()
    }

    /// Splits `url` if it is a list.
    fn addresses(&self) -> impl Iterator<Item = &str> {
        let given = self.url.as_deref().unwrap_or_default();
        let is_list = self.is_alertmanager.0
            || ["kafka", "nats", "tls:"]
                .iter()
                .any(|scheme| given.starts_with(scheme));
        let parts = given.split(move |character| is_list && character == ',');
        parts.map(str::trim)
    }

    /// Returns the time in `startAt`.
    pub(super) fn start_time(&self) -> Result<Option<Timestamp>, InvalidEndpoint> {
        match self.start_at.as_deref() {
            None => Ok(None),
            Some(word) if word.eq_ignore_ascii_case("earliest") => Ok(Some(Timestamp(0))),
            Some(time) => Timestamp::parse_iso(time)
                .map(Some)
                .map_err(|_| InvalidEndpoint::StartAt(time.to_owned())),
        }
    }
}

/// Prints the JSON form, which masks secrets.
impl std::fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&serde_json::to_string(self).map_err(|_| std::fmt::Error)?)
    }
}

fn ignore_value<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
    IgnoredAny::deserialize(deserializer).map(drop)
}
