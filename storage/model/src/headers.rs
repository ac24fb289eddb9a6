//! An event's properties as one list of headers, for routes to message brokers and for Kafka clients.
//!
//! The headers are named as in the event stream. Application properties that could spoof a system property are omitted.

use std::borrow::Cow;
use std::fmt::Write as _;

use crate::event::raw::Property;
use crate::event::{EventKind, Record, RecordError};
use crate::id::{HubName, PartitionId};
use crate::routing::RoutedMessage;
use crate::sequence::SequenceNumber;
use crate::time::Timestamp;

/// Enough for the headers of most events.
const INITIAL_CAPACITY: usize = 12;

/// Reads the records of one partition without copying their content.
#[derive(Debug)]
pub struct RecordReader {
    /// The [`global_id`] of the last record, whose sequence number starts at `id_prefix_len`.
    id: String,
    id_prefix_len: usize,
    /// The enqueued time of the last record, which consecutive records often share, and its text.
    time: Option<Timestamp>,
    time_text: String,
}

/// The content of a record.
#[derive(Debug)]
pub struct RecordFields<'a> {
    pub device: &'a str,
    pub body: &'a [u8],
    /// The same as [`headers`] returns for a message without enrichments.
    pub headers: Vec<(&'a str, &'a str)>,
}

/// Collects headers. System properties must be added first.
struct Builder<'a, V> {
    entries: Vec<(&'a str, V)>,
    system_count: usize,
}

/// Returns the event's globally unique id, `{hub}/{partition}-{sequence}`.
pub fn global_id(hub: &HubName, message: &RoutedMessage) -> String {
    format!("{hub}/{}-{}", message.partition, message.sequence)
}

/// Returns the headers of a message, with its enrichments.
pub fn headers<'m>(hub: &HubName, message: &'m RoutedMessage) -> Vec<(&'m str, Cow<'m, str>)> {
    let mut builder = Builder::<Cow<'m, str>>::new(
        Cow::Owned(global_id(hub, message)),
        message.kind(),
        Cow::Owned(message.enqueued_at.to_iso()),
        message.sender.device.as_str(),
        message.sender.module.as_ref().map(|module| module.as_str()),
    );
    for (name, value) in &message.event.system {
        builder.add_system(name.name(), value);
    }
    for (name, value) in message.properties() {
        builder.add_application(name, value);
    }
    builder.entries
}

/// Returns `true` if `name` starts with `prefix`, ignoring ASCII case.
pub fn has_prefix(name: &str, prefix: &str) -> bool {
    name.get(..prefix.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}

impl RecordReader {
    pub fn new(hub: &HubName, partition: PartitionId) -> Self {
        let id = format!("{hub}/{partition}-");
        Self {
            id_prefix_len: id.len(),
            id,
            time: None,
            time_text: String::new(),
        }
    }

    /// Returns the content of the record at `sequence`.
    ///
    /// # Errors
    /// Fails if the record is corrupt.
    pub fn read<'a>(
        &'a mut self,
        sequence: SequenceNumber,
        enqueued_at: Timestamp,
        record: &'a Record,
    ) -> Result<RecordFields<'a>, RecordError> {
        self.id.truncate(self.id_prefix_len);
        // Writing to a String can't fail.
        let _ = write!(self.id, "{sequence}");
        if self.time.replace(enqueued_at) != Some(enqueued_at) {
            self.time_text = enqueued_at.to_iso();
        }
        let (device, module) = record.sender_ids()?;
        let (id, time) = (self.id.as_str(), self.time_text.as_str());
        let mut builder = Builder::new(id, record.kind(), time, device, module);
        let body = record.visit_properties(|property| match property {
            Property::System(name, value) => builder.add_system(name.name(), value),
            Property::Application(name, value) => {
                builder.add_application(name, value.unwrap_or_default());
            }
        })?;
        Ok(RecordFields {
            device,
            body,
            headers: builder.entries,
        })
    }
}

impl<'a, V: From<&'a str>> Builder<'a, V> {
    fn new(id: V, kind: EventKind, time: V, device: &'a str, module: Option<&'a str>) -> Self {
        let mut entries = Vec::with_capacity(INITIAL_CAPACITY);
        entries.extend([
            ("roost-event-id", id),
            ("iothub-message-source", V::from(kind.name())),
            ("iothub-enqueuedtime", time),
            ("iothub-connection-device-id", V::from(device)),
        ]);
        entries.extend(module.map(|module| ("iothub-connection-module-id", V::from(module))));
        Self {
            system_count: entries.len(),
            entries,
        }
    }

    fn add_system(&mut self, name: &'a str, value: &'a str) {
        self.entries.push((name, V::from(value)));
        self.system_count += 1;
    }

    fn add_application(&mut self, name: &'a str, value: &'a str) {
        let is_taken = self.entries[..self.system_count]
            .iter()
            .any(|(taken, _)| taken.eq_ignore_ascii_case(name));
        if !is_taken && !has_prefix(name, "iothub-connection-") {
            self.entries.push((name, V::from(value)));
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::{Bytes, BytesMut};

    use super::*;
    use crate::routing::Message;
    use crate::{
        AuthKind, AuthMethod, AuthScope, ConnectionEpoch, DeviceId, Event, Generation, Identity,
        MessageSource, ModuleId, Origin, SystemProperty, encode_record,
    };

    fn record(module: Option<&str>) -> Record {
        let names = ["Message-Id", "IOTHUB-connection-module-id", "flag"];
        let event = Event {
            system: vec![(SystemProperty::MessageId, "m".to_owned())],
            properties: names.map(|name| (name.to_owned(), None)).to_vec(),
            body: Bytes::from_static(b"body"),
        };
        let origin = Origin {
            identity: &Identity {
                device: DeviceId::parse("dev").unwrap(),
                module: module.map(|module| ModuleId::parse(module).unwrap()),
            },
            generation: Generation(7),
            auth: AuthMethod::new(AuthScope::Device, AuthKind::Sas),
            source: MessageSource::Telemetry,
            epoch: ConnectionEpoch(1),
            sequence: 0,
        };
        let mut bytes = BytesMut::new();
        encode_record(&mut bytes, &origin, &event);
        Record::try_from(bytes.freeze()).unwrap()
    }

    #[test]
    fn a_record_has_the_headers_of_its_routed_message() {
        let (hub, partition) = (HubName::parse("hub").unwrap(), PartitionId(2));
        let mut reader = RecordReader::new(&hub, partition);
        for (sequence, at, module) in [(100, 5, None), (7, 5, Some("filter")), (8, 6, None)] {
            let (sequence, at) = (SequenceNumber(sequence), Timestamp(at));
            let record = record(module);
            let routed = RoutedMessage {
                message: Message::decode(partition, sequence, at, &record)
                    .unwrap()
                    .into(),
                enrichments: Vec::new(),
            };
            let owned = headers(&hub, &routed);
            let expected: Vec<(&str, &str)> = owned
                .iter()
                .map(|(name, value)| (*name, &**value))
                .collect();
            let fields = reader.read(sequence, at, &record).unwrap();
            assert_eq!((fields.device, fields.body), ("dev", &b"body"[..]));
            assert_eq!(fields.headers, expected);
            assert!(expected.ends_with(&[("message-id", "m"), ("flag", "")]));
        }
    }
}
