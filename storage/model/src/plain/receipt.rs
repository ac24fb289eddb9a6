//! Receipts: key-value entries that are written atomically with an event. They make QoS 2 publishes exactly-once.

use crate::event::{Event, Record, SystemProperty};
use crate::kv::{Key, Keyspace};

/// Begins an encoded request.
const PREFIX: &str = "receipt:";

/// Asks the partition to write a receipt if it stores an event.
///
/// In the log, it is an extra leading [`SystemProperty::MqttDelivery`], which only the hub can set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiptRequest {
    /// The receipt's key in [`Keyspace::SessionProgress`].
    pub key: String,
}

impl ReceiptRequest {
    /// Adds the request to an event.
    pub fn attach(&self, event: &mut Event) {
        let encoded = [PREFIX, &self.key].concat();
        event
            .system
            .insert(0, (SystemProperty::MqttDelivery, encoded));
    }

    /// Removes and returns a record's request, which leaves the record as it is stored.
    pub fn detach(record: &mut Record) -> Option<Self> {
        let encoded = record.first_system_property(SystemProperty::MqttDelivery)?;
        let key = String::from_utf8(encoded.strip_prefix(PREFIX.as_bytes())?.to_vec()).ok()?;
        *record = record.without_first_system_property()?;
        Some(Self { key })
    }

    /// Returns the key of the entry to write.
    pub fn entry_key(&self) -> Key {
        Key::new(Keyspace::SessionProgress, self.key.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;
    use crate::plain::Publish;
    use crate::{
        AuthKind, AuthMethod, AuthScope, ConnectionEpoch, Generation, MessageSource, Origin,
        encode_record,
    };

    fn record(event: &Event) -> Record {
        let origin = Origin {
            identity: &"d".parse().unwrap(),
            generation: Generation(1),
            auth: AuthMethod {
                scope: AuthScope::Device,
                kind: AuthKind::Sas,
            },
            source: MessageSource::Telemetry,
            epoch: ConnectionEpoch(2),
            sequence: 3,
        };
        let mut bytes = BytesMut::new();
        encode_record(&mut bytes, &origin, event);
        Record::try_from(bytes.freeze()).unwrap()
    }

    #[test]
    fn a_request_has_the_bytes_of_release_0_4_and_is_not_stored() {
        let publish = Publish {
            payload: "receipt:".into(),
            ..Publish::default()
        };
        let mut event = publish.into_event();
        let stored = record(&event);
        let request = ReceiptRequest { key: "k\0".into() };
        request.attach(&mut event);
        let mut proposed = record(&event);
        assert!(proposed.raw()[35..].starts_with(b"\x02\x10\x0areceipt:k\0\x10\x04live"));

        for expected in [Some(request), None] {
            assert_eq!(ReceiptRequest::detach(&mut proposed), expected);
            assert_eq!(proposed, stored);
        }
    }
}
