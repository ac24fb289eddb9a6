//! A stored event for a reader of the event stream.

use bytes::{Bytes, BytesMut};
use roost_actors::client::{PartitionInfo, StoredEvent};
use roost_model::{RecordError, SystemProperty, Timestamp};

use super::sections::{application, properties, timestamp_value};
use crate::codec::message::{Body, Message};
use crate::codec::{Encode as _, Map, Value};

/// System properties that travel as annotations: the standard has no field for them.
const SENT_AS_ANNOTATIONS: [SystemProperty; 7] = [
    SystemProperty::InterfaceId,
    SystemProperty::Subject,
    SystemProperty::DataSchema,
    SystemProperty::OutputName,
    SystemProperty::MessageSchema,
    SystemProperty::DiagnosticId,
    SystemProperty::CorrelationContext,
];

/// A partition's last enqueued position, for readers that request it with each event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReaderInfo {
    pub(crate) info: PartitionInfo,
    pub(crate) retrieved_at: Timestamp,
}

/// Encodes an event as an AMQP message. The result is the same for all readers.
///
/// # Errors
/// The record cannot be read.
pub(crate) fn event(stored: &StoredEvent) -> Result<Bytes, RecordError> {
    let record = &stored.record;
    let event = record.event()?;
    let identity = record.identity()?;
    let sequence = stored.sequence.get();
    let mut annotations = Map::new()
        .symbol("x-opt-sequence-number", long(sequence))
        .symbol("x-opt-offset", sequence.to_string())
        .symbol("x-opt-enqueued-time", timestamp_value(stored.enqueued_at))
        .symbol("iothub-connection-device-id", identity.device.to_string());
    if let Some(module) = &identity.module {
        annotations = annotations.symbol("iothub-connection-module-id", module.to_string());
    }
    annotations = annotations
        .symbol("iothub-connection-auth-method", record.auth().json())
        .symbol(
            "iothub-connection-auth-generation-id",
            record.generation().to_string(),
        )
        .symbol("iothub-enqueuedtime", timestamp_value(stored.enqueued_at))
        .symbol("iothub-message-source", record.kind().name());
    for property in SENT_AS_ANNOTATIONS {
        if let Some(value) = event.system_property(property) {
            annotations = annotations.symbol(property.name(), value);
        }
    }
    let message = Message {
        message_annotations: Some(annotations),
        properties: properties(&event),
        // Readers written for IoT Hub look for the creation time here (azure-iot-sdk-csharp#376).
        application_properties: application(&event, [SystemProperty::CreationTimeUtc]),
        body: Body::Data(vec![event.body]),
        ..Message::default()
    };
    Ok(message.to_bytes())
}

/// Encodes the delivery annotations that carry the partition's last enqueued position.
pub(crate) fn reader_info(at: ReaderInfo) -> Bytes {
    let ReaderInfo { info, retrieved_at } = at;
    let last = last_sequence(info);
    let annotations = Map::new()
        .symbol("last_enqueued_sequence_number", last)
        .symbol("last_enqueued_offset", last.to_string())
        .symbol(
            "last_enqueued_time_utc",
            timestamp_value(info.last_enqueued_at.unwrap_or(Timestamp::NEVER)),
        )
        .symbol(
            "runtime_info_retrieval_time_utc",
            timestamp_value(retrieved_at),
        );
    let message = Message {
        delivery_annotations: Some(annotations),
        body: Body::Empty,
        ..Message::default()
    };
    let mut out = BytesMut::new();
    message.encode(&mut out);
    out.freeze()
}

/// Returns the sequence number of the newest event, or -1 if the partition has never had an event.
pub(crate) fn last_sequence(info: PartitionInfo) -> i64 {
    let next = i64::try_from(info.next_sequence.get()).unwrap_or(i64::MAX);
    next.saturating_sub(1)
}

fn long(number: u64) -> Value {
    Value::Long(i64::try_from(number).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use roost_model::{
        AuthKind, AuthMethod, AuthScope, ConnectionEpoch, Event, Generation, MessageSource, Origin,
        Record, SequenceNumber, encode_record,
    };

    use super::*;

    fn stored(event: &Event) -> StoredEvent {
        let identity = "dev/m".parse().unwrap();
        let origin = Origin {
            identity: &identity,
            generation: Generation(8),
            auth: AuthMethod::new(AuthScope::Module, AuthKind::Sas),
            source: MessageSource::Telemetry,
            epoch: ConnectionEpoch(1),
            sequence: 1,
        };
        let mut out = BytesMut::new();
        encode_record(&mut out, &origin, event);
        let record = Record::split(&mut out.freeze()).unwrap().unwrap();
        StoredEvent {
            sequence: SequenceNumber(41),
            enqueued_at: Timestamp(5000),
            record,
        }
    }

    #[test]
    fn hub_assigned_properties_are_annotations() {
        let bytes = event(&stored(&Event {
            system: vec![(SystemProperty::InterfaceId, "urn:x".into())],
            properties: vec![("k".into(), Some("v".into())), ("n".into(), None)],
            body: Bytes::from_static(b"b"),
        }))
        .unwrap();
        let message = Message::decode(&bytes).unwrap();
        assert_eq!(message.properties, None, "no standard property was set");
        let annotations = message.message_annotations.unwrap();
        let found = |name| annotations.get(name).unwrap().clone();
        assert_eq!(found("x-opt-sequence-number"), Value::Long(41));
        assert_eq!(found("x-opt-offset"), "41".into());
        assert_eq!(found("x-opt-enqueued-time"), Value::Timestamp(5000));
        assert_eq!(found("iothub-connection-device-id"), "dev".into());
        assert_eq!(found("iothub-connection-module-id"), "m".into());
        assert_eq!(found("iothub-message-source"), "Telemetry".into());
        assert_eq!(found("iothub-interface-id"), "urn:x".into());
        let app_properties = message.application_properties.unwrap();
        assert_eq!(app_properties.get("n"), Some(&Value::Null));
        assert_eq!(message.body, Body::Data(vec![Bytes::from_static(b"b")]));
    }

    #[test]
    fn the_last_sequence_number_of_an_empty_partition_is_minus_one() {
        let info = PartitionInfo {
            begin_sequence: SequenceNumber(0),
            next_sequence: SequenceNumber(0),
            last_enqueued_at: None,
        };
        assert_eq!(last_sequence(info), -1);
        let bytes = reader_info(ReaderInfo {
            info,
            retrieved_at: Timestamp(7),
        });
        let message = Message::decode(&bytes).unwrap();
        let annotations = message.delivery_annotations.unwrap();
        let last = annotations.get("last_enqueued_offset").unwrap();
        assert_eq!(last.as_text(), Some("-1"));
    }

    #[test]
    fn an_application_property_named_like_the_creation_time_is_kept_and_not_repeated() {
        let name = SystemProperty::CreationTimeUtc.name();
        let bytes = event(&stored(&Event {
            system: vec![(
                SystemProperty::CreationTimeUtc,
                "2024-01-02T03:04:05Z".into(),
            )],
            properties: vec![(name.into(), Some("own".into()))],
            body: Bytes::new(),
        }));
        let message = Message::decode(&bytes.unwrap()).unwrap();
        let expected = Map::new().string(name, "own");
        assert_eq!(message.application_properties, Some(expected));
    }
}
