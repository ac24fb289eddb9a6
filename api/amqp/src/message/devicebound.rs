//! A cloud-to-device message for a device.

use bytes::Bytes;
use roost_edge::ReceivedMessage;
use roost_model::{Acknowledge, Identity, SystemProperty};

use super::content::SENT_BY_NAME;
use super::sections::{application, properties, timestamp_value};
use crate::codec::message::{Body, Message};
use crate::codec::{Encode as _, Map, Value};

/// Encodes a cloud-to-device message for `identity`.
pub(crate) fn encode_devicebound(identity: &Identity, message: &ReceivedMessage) -> Bytes {
    let mut standard = properties(&message.content).unwrap_or_default();
    standard.to = Some(match &identity.module {
        None => format!("/devices/{}/messages/deviceBound", identity.device),
        Some(module) => format!(
            "/devices/{}/modules/{module}/messages/deviceBound",
            identity.device
        ),
    });
    let annotations = Map::new()
        .symbol("iothub-enqueuedtime", timestamp_value(message.enqueued_at))
        .symbol("iothub-deliverycount", message.delivery_count)
        .symbol("x-opt-sequence-number", message.sequence)
        .symbol("x-opt-lock-token", Value::Uuid(*message.lock.as_bytes()));
    // The C# SDK fails to receive a message whose creation time it cannot parse.
    let has_creation_time = standard.creation_time.is_some();
    let by_name = SENT_BY_NAME
        .into_iter()
        .filter(|property| has_creation_time || *property != SystemProperty::CreationTimeUtc);
    let mut app_properties = application(&message.content, by_name);
    if message.acknowledge != Acknowledge::None {
        let map = app_properties.take().unwrap_or_default();
        app_properties = Some(map.string("iothub-ack", message.acknowledge.name()));
    }
    let sections = Message {
        message_annotations: Some(annotations),
        properties: Some(standard),
        application_properties: app_properties,
        // An empty body is sent as one empty data section, because some clients fail if there is no section.
        body: Body::Data(vec![message.content.body.clone()]),
        ..Message::default()
    };
    sections.to_bytes()
}

#[cfg(test)]
mod tests {
    use roost_model::{Event, LockToken, Timestamp};

    use super::*;
    use crate::codec::message::MessageId;

    #[test]
    fn fields_are_in_the_sections_that_sdks_expect() {
        let received = ReceivedMessage {
            lock: LockToken::new(5, 2, 9),
            sequence: 5,
            enqueued_at: Timestamp(1000),
            expires_at: Timestamp(9000),
            delivery_count: 3,
            redelivered: true,
            acknowledge: Acknowledge::Full,
            content: Event {
                system: vec![(SystemProperty::MessageId, "m".into())],
                properties: vec![("k".into(), Some("v".into()))],
                body: Bytes::new(),
            },
        };
        let bytes = encode_devicebound(&"d/x".parse().unwrap(), &received);
        let message = Message::decode(&bytes).unwrap();
        let properties = message.properties.unwrap();
        assert_eq!(properties.message_id, Some(MessageId::String("m".into())));
        let to = "/devices/d/modules/x/messages/deviceBound";
        assert_eq!(properties.to.as_deref(), Some(to));
        let annotations = message.message_annotations.unwrap();
        let found = |name| annotations.get(name).unwrap().clone();
        assert_eq!(found("iothub-enqueuedtime"), Value::Timestamp(1000));
        assert_eq!(found("iothub-deliverycount"), Value::Ubyte(3));
        assert_eq!(found("x-opt-sequence-number"), Value::Ulong(5));
        let lock = Value::Uuid(*received.lock.as_bytes());
        assert_eq!(found("x-opt-lock-token"), lock);
        let app_properties = message.application_properties.unwrap();
        assert_eq!(app_properties.get("k").unwrap().as_text(), Some("v"));
        assert_eq!(
            app_properties.get("iothub-ack").unwrap().as_text(),
            Some("full")
        );
        assert_eq!(message.body, Body::Data(vec![Bytes::new()]));
    }
}
