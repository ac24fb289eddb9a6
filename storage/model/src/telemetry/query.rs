//! Selects stored events by sender, source and time.

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bincode::{Decode, Encode};
use ring::digest::{SHA256, digest};

use crate::codec::{self, Extension};
use crate::event::{Record, SystemProperty, identity_key};
use crate::id::{DeviceId, Generation, Identity, PartitionId};
use crate::sequence::SequenceNumber;
use crate::time::Timestamp;

/// A selection of the events in one partition.
#[derive(Debug, Clone, Encode, Decode)]
pub struct EventQuery {
    pub partition: PartitionId,
    devices: Vec<DeviceId>,
    /// The key and generation of the only identity that matches.
    identity: Option<(Vec<u8>, Generation)>,
    /// Names of sources, such as `Telemetry`. An empty list matches all.
    pub sources: Vec<String>,
    /// For a customer: the time of the handover. Messages with earlier readings are left out.
    pub handover: Extension<Timestamp>,
    /// The range of enqueue times to select.
    pub times: Range<Timestamp>,
    /// The range to scan. A replica responds only after it has applied the whole range.
    pub sequences: Range<SequenceNumber>,
    pub newest_first: bool,
}

/// The progress of a scan for an [`EventQuery`].
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct ScanSummary {
    /// The sequence numbers that remain to be scanned. Empty if the scan is complete.
    pub remaining: Range<SequenceNumber>,
    /// If the query reached its limit on events or bytes, a time range that was scanned completely. It may be empty.
    pub within_budget: Option<Range<Timestamp>>,
    /// The partition's oldest retained event.
    pub begin: SequenceNumber,
    /// The time of that event.
    pub retained_from: Option<Timestamp>,
    /// The size of the batches that were read.
    pub bytes: u64,
}

impl EventQuery {
    /// Selects the events that these devices and their modules sent before `end`, newest first. Includes deleted
    /// senders.
    pub fn of_devices(partition: PartitionId, devices: Vec<DeviceId>, end: SequenceNumber) -> Self {
        Self {
            partition,
            devices,
            identity: None,
            sources: Vec::new(),
            handover: Extension::default(),
            times: Timestamp::NEVER..Timestamp::MAX,
            sequences: SequenceNumber::FIRST..end,
            newest_first: true,
        }
    }

    /// Selects the events that one generation of an identity sent before `end`, newest first. A device's events include
    /// the messages of its plain MQTT clients.
    pub fn of_identity(
        partition: PartitionId,
        identity: &Identity,
        generation: Generation,
        end: SequenceNumber,
    ) -> Self {
        Self {
            identity: Some((identity_key(identity), generation)),
            ..Self::of_devices(partition, vec![identity.device.clone()], end)
        }
    }

    /// Widens a query [of an identity](EventQuery::of_identity) to its device and all modules. Returns its generation, below
    /// which a sender belongs to a deleted device.
    pub fn include_modules(&mut self) -> Generation {
        self.identity
            .take()
            .map(|(_, generation)| generation)
            .unwrap_or_default()
    }

    /// Returns the devices whose events can match.
    pub fn devices(&self) -> &[DeviceId] {
        &self.devices
    }

    /// Returns whether a record of one of [`EventQuery::devices`] has a selected identity and source.
    pub fn matches(&self, record: &Record) -> bool {
        let source = record.kind().name();
        if !self.sources.is_empty() && !self.sources.iter().any(|name| name == source) {
            return false;
        }
        let Some((key, generation)) = &self.identity else {
            return true;
        };
        match record.identity_key().strip_prefix(key.as_slice()) {
            Some([]) => record.generation() == *generation,
            // Each plain MQTT client is a temporary module. Generations only increase, so the clients of an earlier
            // device with this id have lower generations.
            Some([0, ..]) => {
                record.generation().get() >= generation.get()
                    && record
                        .first_system_property(SystemProperty::MqttDelivery)
                        .is_some()
            }
            _ => false,
        }
    }

    /// Returns the cursor that continues a scan, or `None` if it is complete.
    pub fn cursor(&self, scan: &ScanSummary) -> Option<String> {
        self.cursor_of(&scan.remaining)
    }

    /// Returns the cursor at which the query begins, or `None` if its range is empty.
    pub fn first_cursor(&self) -> Option<String> {
        self.cursor_of(&self.sequences)
    }

    fn cursor_of(&self, remaining: &Range<SequenceNumber>) -> Option<String> {
        let position = if self.newest_first {
            remaining.end
        } else {
            remaining.start
        };
        (!remaining.is_empty()).then(|| format!("{position}.{}", self.fingerprint()))
    }

    /// Returns the query that continues at `cursor`, or `None` if that is not a cursor of this query.
    pub fn resume(mut self, cursor: &str) -> Option<Self> {
        let (position, fingerprint) = cursor.split_once('.')?;
        let position = SequenceNumber(position.parse().ok()?);
        let positions = self.sequences.start..=self.sequences.end;
        if fingerprint != self.fingerprint() || !positions.contains(&position) {
            return None;
        }
        if self.newest_first {
            self.sequences.end = position;
        } else {
            self.sequences.start = position;
        }
        Some(self)
    }

    fn fingerprint(&self) -> String {
        let selection = Self {
            sequences: Range::default(),
            ..self.clone()
        };
        let hash = digest(&SHA256, &codec::encode(1, &selection));
        URL_SAFE_NO_PAD.encode(&hash.as_ref()[..9])
    }
}
