//! Queued messages and dead letters in listings.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost_actors::client::{DeadLetterView, WaitingMessage};
use roost_model::{Event, QueuedMessage};
use serde::Serialize;

use super::Properties;

/// A message that is queued for a device or locked by it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = WaitingMessage))]
#[serde(rename_all = "camelCase")]
pub(crate) struct WaitingMessageDocument {
    /// When the receiver's lock expires, if there is one. The time may be in the past.
    locked_until_utc: Option<String>,
    #[serde(flatten)]
    message: MessageDocument,
}

/// A dead-lettered message.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = DeadLetter))]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeadLetterDocument {
    /// `Expired`, `DeliveryCountExceeded` or `Rejected`.
    reason: &'static str,
    dead_lettered_time_utc: String,
    #[serde(flatten)]
    message: MessageDocument,
}

/// A message to a device, read without locking it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = DeviceMessage))]
#[serde(rename_all = "camelCase")]
struct MessageDocument {
    sequence_number: u64,
    enqueued_time_utc: String,
    expiry_time_utc: String,
    /// How often it was abandoned.
    delivery_count: u8,
    /// `none`, `positive`, `negative` or `full`.
    ack: &'static str,
    /// Named as in events, such as `message-id`.
    system_properties: BTreeMap<&'static str, String>,
    #[cfg_attr(test, schema(value_type = BTreeMap<String, Option<String>>))]
    properties: Properties,
    /// Base64.
    body: String,
    /// The body as text, when it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    body_text: Option<String>,
}

impl MessageDocument {
    fn new(sequence: u64, message: &QueuedMessage, content: &Event) -> Self {
        let system = content.system.iter();
        MessageDocument {
            sequence_number: sequence,
            enqueued_time_utc: message.enqueued_at.to_iso(),
            expiry_time_utc: message.expires_at.to_iso(),
            delivery_count: message.delivery_count,
            ack: message.acknowledge.name(),
            system_properties: system
                .map(|(property, value)| (property.name(), value.clone()))
                .collect(),
            properties: content.properties.iter().cloned().collect(),
            body: STANDARD.encode(&content.body),
            body_text: std::str::from_utf8(&content.body).ok().map(str::to_owned),
        }
    }
}

impl From<&WaitingMessage> for WaitingMessageDocument {
    fn from(waiting: &WaitingMessage) -> Self {
        let lock = waiting.message.lock;
        WaitingMessageDocument {
            locked_until_utc: lock.map(|lock| lock.until.to_iso()),
            message: MessageDocument::new(waiting.sequence, &waiting.message, &waiting.content),
        }
    }
}

impl From<&DeadLetterView> for DeadLetterDocument {
    fn from(view: &DeadLetterView) -> Self {
        let letter = &view.letter;
        DeadLetterDocument {
            reason: letter.reason.status().name(),
            dead_lettered_time_utc: letter.at.to_iso(),
            message: MessageDocument::new(view.sequence, &letter.message, &view.content),
        }
    }
}
