//! The row with the partition's applied position and counters.

use roost_model::{
    ConnectionEpoch, ETag, Generation, PartitionId, SequenceNumber, Timestamp, codec,
};

use super::PARTITION;
use super::rows::Rows;
use crate::error::PartitionError;
use crate::position::Position;

const VERSION: u8 = 1;
pub(crate) const KEY_SUFFIX: [u8; 1] = [0];

/// The partition's applied position and counters. It is part of every write batch, so that the applied position is
/// always consistent with the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub(crate) struct PartitionRow {
    pub(crate) partition: PartitionId,
    /// The last applied entry.
    pub(crate) position: Option<Position>,
    /// The sequence number of the oldest retained event, which is always the first in its batch.
    pub(crate) begin: SequenceNumber,
    /// The sequence number of the next event.
    pub(crate) next: SequenceNumber,
    /// The time of the stream. It decreases only at a [step](super::clock_steps).
    pub(crate) last_enqueued_at: Timestamp,
    /// Total bytes ever appended. `trimmed_bytes` is the total trimmed, rounded down to the last point at which the
    /// stream's size was recorded.
    pub(crate) appended_bytes: u64,
    pub(crate) trimmed_bytes: u64,
    /// Session rows reflect all events before this one.
    pub(crate) sessions_written_at: SequenceNumber,
    /// The value of `appended_bytes` at `sessions_written_at`.
    pub(crate) sessions_written_bytes: u64,
    pub(crate) last_epoch: ConnectionEpoch,
    pub(crate) last_generation: Generation,
    pub(crate) last_etag: ETag,
    pub(crate) devices: u64,
    pub(crate) disabled_devices: u64,
    pub(crate) modules: u64,
    /// The last number given to a cloud-to-device message.
    pub(crate) last_message: u64,
    /// The number of queued cloud-to-device messages.
    pub(crate) queued: u64,
    pub(crate) dead_letters: u64,
    /// The number of the oldest pending feedback record.
    pub(crate) feedback_begin: u64,
    /// The number to assign to the next feedback record.
    pub(crate) feedback_next: u64,
}

impl PartitionRow {
    /// Returns the row of an empty partition.
    pub(crate) fn new(partition: PartitionId) -> Self {
        Self {
            partition,
            position: None,
            begin: SequenceNumber::FIRST,
            next: SequenceNumber::FIRST,
            last_enqueued_at: Timestamp::NEVER,
            appended_bytes: 0,
            trimmed_bytes: 0,
            sessions_written_at: SequenceNumber::FIRST,
            sessions_written_bytes: 0,
            last_epoch: ConnectionEpoch(0),
            last_generation: Generation(0),
            last_etag: ETag(0),
            devices: 0,
            disabled_devices: 0,
            modules: 0,
            last_message: 0,
            queued: 0,
            dead_letters: 0,
            feedback_begin: 0,
            feedback_next: 0,
        }
    }

    /// Asserts, in debug builds, that applying entries to `before` can result in this row.
    pub(crate) fn debug_assert_follows(&self, before: &Self) {
        let index = |row: &Self| row.position.map(|position| position.index);
        debug_assert!(index(self) > index(before));
        debug_assert!(self.next >= before.next);
        debug_assert!((before.begin..=self.next).contains(&self.begin));
        debug_assert!(self.sessions_written_at <= self.next);
        debug_assert!(self.last_epoch.get() >= before.last_epoch.get());
        debug_assert!(self.last_generation.get() >= before.last_generation.get());
        debug_assert!(self.last_message >= before.last_message);
        debug_assert!(self.disabled_devices <= self.devices);
        debug_assert!(self.feedback_begin <= self.feedback_next);
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(VERSION, self)
    }

    /// Reads a row, and checks that it is this partition's.
    pub(crate) fn decode(partition: PartitionId, bytes: &[u8]) -> Result<Self, PartitionError> {
        let (_, row) = codec::decode::<Self>(VERSION, bytes)
            .map_err(|error| PartitionError::row("partition", error))?;
        if row.partition != partition {
            let expected = partition.get();
            let found = row.partition.get();
            return Err(PartitionError::OtherPartition { expected, found });
        }
        Ok(row)
    }

    /// Returns the stored row, or that of a new partition.
    pub(crate) fn read(rows: &Rows, partition: PartitionId) -> Result<Self, PartitionError> {
        match rows.get(PARTITION, &KEY_SUFFIX)? {
            None => Ok(Self::new(partition)),
            Some(bytes) => Self::decode(partition, &bytes),
        }
    }

    /// Allocates an epoch greater than all earlier ones in this partition.
    pub(crate) fn next_epoch(&mut self) -> ConnectionEpoch {
        self.last_epoch = ConnectionEpoch(self.last_epoch.get() + 1);
        self.last_epoch
    }

    /// Allocates an increasing generation. Derived from the clock, so that a recreated hub does not reuse any.
    pub(crate) fn next_generation(&mut self, at: Timestamp) -> Generation {
        let next = self.last_generation.get().saturating_add(1);
        self.last_generation = Generation(next.max(at.as_millis()));
        self.last_generation
    }

    /// Records an imported generation, so that it is never allocated.
    pub(crate) fn reserve_generation(&mut self, generation: Generation) -> Generation {
        self.last_generation = self.last_generation.max(generation);
        generation
    }

    /// Allocates the next cloud-to-device sequence number.
    pub(crate) fn next_message(&mut self) -> u64 {
        self.last_message += 1;
        self.last_message
    }

    /// Allocates an entity tag that is unique in this partition.
    pub(crate) fn next_etag(&mut self) -> ETag {
        self.last_etag = self.last_etag.next();
        self.last_etag
    }
}
