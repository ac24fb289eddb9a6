//! Stored telemetry, as the invariants see it.

use roost_model::{ConnectionEpoch, PartitionId, Record, SequenceNumber, Timestamp};

/// The position of an event.
pub(super) type EventPosition = (PartitionId, SequenceNumber);

/// An event of the workload.
#[derive(Debug, Clone)]
pub(super) struct StoredEvent {
    pub(super) position: EventPosition,
    pub(super) device: String,
    pub(super) epoch: ConnectionEpoch,
    pub(super) number: u64,
    /// The timestamp that the hub assigned.
    pub(super) enqueued_at: Timestamp,
    /// Whether `enqueued_at` equals the timestamp of the preceding event, which need not be telemetry.
    pub(super) repeats_timestamp: bool,
    /// The simulated time at which the event was found to be deleted, in milliseconds.
    pub(super) deleted_at: Option<u64>,
}

impl StoredEvent {
    /// Parses a telemetry record. All telemetry comes from the workload, so the body begins with a number. `before`
    /// is the timestamp of the preceding event.
    pub(super) fn read(
        position: EventPosition,
        enqueued_at: Timestamp,
        before: Timestamp,
        record: &Record,
    ) -> anyhow::Result<StoredEvent> {
        let body = record.event()?.body;
        let number = body.split(|byte| *byte == b' ').next().unwrap_or_default();
        Ok(StoredEvent {
            position,
            device: record.identity()?.device.as_str().to_owned(),
            epoch: record.epoch(),
            number: std::str::from_utf8(number)?.parse()?,
            enqueued_at,
            repeats_timestamp: enqueued_at == before,
            deleted_at: None,
        })
    }
}
