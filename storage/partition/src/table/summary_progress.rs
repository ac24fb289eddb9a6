//! How far a partition's events are summarized for one measurement.

use std::ops::Range;

use bincode::{Decode, Encode};
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::telemetry::Keep;
use roost_model::{SequenceNumber, Timestamp, codec};

use crate::error::PartitionError;

const VERSION: u8 = 1;

/// The value of an entry in [`Keyspace::SummaryProgress`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SummaryProgress {
    pub keep: Keep,
    /// The first event that may have a reading that no summary has.
    pub next: SequenceNumber,
    /// The arrival of the event before it.
    pub(crate) read_until: Timestamp,
    /// The size of the stream at the last pass that has reached its end.
    pub(crate) read_bytes: u64,
    /// The time of the oldest reading that was summarized.
    pub(crate) oldest: Timestamp,
    /// Earlier readings had expired when keeping began, or their summaries have.
    pub complete_from: Timestamp,
    /// The times of the readings whose events were deleted before they were read.
    pub lost: Vec<Range<Timestamp>>,
}

impl SummaryProgress {
    pub fn key(id: Timestamp) -> Key {
        Key::new(Keyspace::SummaryProgress, id.0.to_be_bytes())
    }

    /// # Errors
    /// Fails if the value is corrupt.
    pub fn decode(value: &[u8]) -> Result<Self, PartitionError> {
        let decoded = codec::decode(VERSION, value).map(|(_, progress)| progress);
        decoded.map_err(|error| PartitionError::row("summary", error))
    }

    /// Returns the transaction that stores it.
    pub fn save(&self) -> Transaction {
        Transaction::default().put(Self::key(self.keep.id), codec::encode(VERSION, self))
    }

    /// Returns the time of the oldest summarized reading that has not expired.
    pub(crate) fn oldest(&self) -> Option<Timestamp> {
        Some(self.oldest).filter(|it| *it != Timestamp::MAX)
    }
}
