//! The message that a test delivers.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use roost_actors::sink::{Destination, SinkError};
use roost_model::routing::{FileSettings, Message, RoutedMessage, Seal};
use roost_model::{
    AuthKind, AuthMethod, AuthScope, ConnectionEpoch, DeviceId, Event, Generation, Identity,
    MessageSource, Origin, Record, SequenceNumber, SystemProperty, Timestamp, encode_record,
};

use crate::failure::transient;

const SENDER: &str = "roost-endpoint-test";
const BODY: &[u8] = br#"{"roostEndpointTest":true}"#;

/// Returns the message, and its destination with a file name if the endpoint needs one. The sequence number is the
/// time, so that no server drops the message as a duplicate of an earlier test's.
pub(super) fn prepare(
    destination: &Destination,
    now: Timestamp,
) -> Result<(Destination, RoutedMessage), SinkError> {
    let sequence = SequenceNumber(now.as_millis());
    let decoded = Message::decode(destination.partition, sequence, now, &record()?);
    let mut message = decoded.map_err(transient)?;
    if !destination.endpoint.readings.is_empty() {
        message = message.with_test_reading("roostEndpointTest");
    }
    let message = RoutedMessage {
        message: Arc::new(message),
        enrichments: Vec::new(),
    };
    let mut destination = destination.clone();
    if destination.kind.writes_files() {
        let seal = Seal {
            first: sequence,
            first_enqueued_at: now,
            end: sequence.next(),
        };
        let files = FileSettings::of(&destination.endpoint);
        destination.file_name =
            files.file_name(destination.hub.short(), destination.partition, &seal);
    }
    Ok((destination, message))
}

fn record() -> Result<Record, SinkError> {
    let origin = Origin {
        identity: &Identity::device(DeviceId::parse(SENDER).map_err(transient)?),
        generation: Generation(0),
        auth: AuthMethod::new(AuthScope::Hub, AuthKind::Sas),
        source: MessageSource::Telemetry,
        epoch: ConnectionEpoch(0),
        sequence: 0,
    };
    let event = Event {
        system: vec![
            (SystemProperty::ContentType, "application/json".into()),
            (SystemProperty::ContentEncoding, "utf-8".into()),
        ],
        properties: Vec::new(),
        body: Bytes::from_static(BODY),
    };
    let mut bytes = BytesMut::new();
    encode_record(&mut bytes, &origin, &event);
    Record::try_from(bytes.freeze()).map_err(transient)
}
