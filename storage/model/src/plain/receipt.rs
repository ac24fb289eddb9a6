//! Receipts: key-value entries that are written atomically with an event. They make QoS 2 publishes exactly-once.
//!
//! An event requests a receipt with an extra leading [`SystemProperty::MqttDelivery`], which only the hub can set. It
//! is not stored.

use bytes::BytesMut;

use crate::event::{Event, Origin, Record, SystemProperty, encode_record};
use crate::kv::{Key, Keyspace};

const PREFIX: &str = "receipt:";

/// Makes the partition write the entry `key` of [`Keyspace::SessionProgress`] if it stores the event. Requires level 7.
pub fn request_receipt(event: &mut Event, key: &str) {
    event
        .system
        .insert(0, (SystemProperty::MqttDelivery, format!("{PREFIX}{key}")));
}

/// Returns the key of the receipt that a record requests, and the record without the request.
pub fn split_receipt(record: &Record) -> Option<(Key, Record)> {
    let value = record.first_system_property(SystemProperty::MqttDelivery)?;
    let key = Key::new(
        Keyspace::SessionProgress,
        value.strip_prefix(PREFIX.as_bytes())?,
    );
    let identity = record.identity().ok()?;
    let mut event = record.event().ok()?;
    event.system.remove(0);
    let origin = Origin {
        identity: &identity,
        generation: record.generation(),
        auth: record.auth(),
        source: record.source(),
        epoch: record.epoch(),
        sequence: record.sequence(),
    };
    let mut bytes = BytesMut::new();
    encode_record(&mut bytes, &origin, &event);
    Some((key, Record::try_from(bytes.freeze()).ok()?))
}
