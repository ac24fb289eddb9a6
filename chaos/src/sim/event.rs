//! Stored telemetry, as the invariants see it.

use roost_model::{ConnectionEpoch, PartitionId, Record, SequenceNumber, Timestamp};

/// The position of an event.
pub(super) type EventPosition = (PartitionId, SequenceNumber);

/// An event of the workload.
#[derive(Debug, Clone)]
pub(super) struct StoredEvent {
    pub(super) place: EventPosition,
    pub(super) device: String,
    pub(super) epoch: ConnectionEpoch,
    pub(super) number: u64,
    /// The timestamp that the hub assigned.
    pub(super) enqueued_at: Timestamp,
    /// Whether that is the date of the event before it, of whatever kind.
    pub(super) shares_date: bool,
    /// The world's time at which it was found deleted, in milliseconds.
    pub(super) gone_at: Option<u64>,
}

impl StoredEvent {
    /// Only this workload stores telemetry.
    /// `before` is the date of the event before it.
    pub(super) fn read(
        place: EventPosition,
        enqueued_at: Timestamp,
        before: Timestamp,
        record: &Record,
    ) -> anyhow::Result<StoredEvent> {
        Ok(StoredEvent {
            place,
            device: record.identity()?.device.as_str().to_owned(),
            epoch: record.epoch(),
            number: std::str::from_utf8(&record.event()?.body)?.parse()?,
            enqueued_at,
            shares_date: enqueued_at == before,
            gone_at: None,
        })
    }
}
