//! Feedback and file notifications for a back end.

use bytes::Bytes;
use roost_actors::client::ReceivedFeedback;
use roost_model::file::FileNotification;
use roost_model::{FeedbackRecord, HubName, LockToken, Timestamp};
use roost_service::ReceivedFileNotification;
use serde_json::{Value as Json, json};

use super::sections::timestamp_value;
use crate::codec::message::{Message, Properties};
use crate::codec::{Encode as _, Map, Value};

const FEEDBACK_TYPE: &str = "application/vnd.microsoft.iothub.feedback.json";

/// The annotations of a locked message.
struct Delivery {
    lock: LockToken,
    enqueued_at: Timestamp,
    /// The number of earlier deliveries.
    count: u8,
}

/// Encodes a feedback batch as an AMQP message.
pub(crate) fn encode_feedback(hub: &HubName, received: &ReceivedFeedback) -> Bytes {
    let records = received.batch.records.iter().map(record).collect();
    let delivery = Delivery {
        lock: received.lock,
        enqueued_at: received.batch.at,
        count: received.batch.delivery_count,
    };
    sections(hub, &delivery, FEEDBACK_TYPE, &Json::Array(records))
}

/// Encodes a file notification as an AMQP message.
pub(crate) fn encode_file_notification(
    hub: &HubName,
    received: &ReceivedFileNotification,
) -> Bytes {
    let notification = &received.notification;
    let delivery = Delivery {
        lock: received.lock,
        enqueued_at: notification.enqueued_at,
        count: notification.delivery_count.saturating_sub(1),
    };
    sections(
        hub,
        &delivery,
        FileNotification::CONTENT_TYPE,
        &notification.to_json(hub),
    )
}

fn sections(hub: &HubName, delivery: &Delivery, content_type: &'static str, body: &Json) -> Bytes {
    let annotations = Map::new()
        .symbol("iothub-enqueuedtime", timestamp_value(delivery.enqueued_at))
        .symbol("iothub-deliverycount", delivery.count)
        .symbol("x-opt-lock-token", Value::Uuid(*delivery.lock.as_bytes()));
    let message = Message {
        message_annotations: Some(annotations),
        properties: Some(Properties {
            // The C# SDK reads this field without a null check.
            user_id: Some(Bytes::copy_from_slice(hub.as_str().as_bytes())),
            content_type: Some(content_type.into()),
            content_encoding: Some("utf-8".into()),
            ..Properties::default()
        }),
        ..Message::data(body.to_string().into_bytes())
    };
    message.to_bytes()
}

fn record(record: &FeedbackRecord) -> Json {
    let mut document = json!({
        "originalMessageId": record.original_message_id,
        "description": record.status.name(),
        "deviceGenerationId": record.generation.to_string(),
        "deviceId": record.identity.device.to_string(),
        "enqueuedTimeUtc": record.at.to_iso(),
        "statusCode": record.status.name(),
    });
    if let Some(module) = &record.identity.module {
        document["moduleId"] = module.to_string().into();
    }
    document
}
