//! The row with a partition's slots. A slot records how much of the log a subscriber (a continuous backup) has stored.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::{Timestamp, codec};

use crate::error::PartitionError;

const VERSION: u8 = 1;
pub(crate) const TAG: u8 = 9;
pub(crate) const KEY_SUFFIX: [u8; 1] = [TAG];
/// How long a slot is reserved for its holder after each renewal.
const LEASE: Duration = Duration::from_secs(30);

/// The slots of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Slots {
    /// Identifies the hub's history. `None` until the first slot is created, and after a restore or rescue.
    pub timeline: Option<u128>,
    pub by_name: BTreeMap<String, Slot>,
}

/// A subscriber's position in one partition's log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Slot {
    /// The last entry that the subscriber has made durable.
    pub index: u64,
    pub holder: String,
    pub created_at: Timestamp,
    pub renewed_at: Timestamp,
    /// The newest time that the subscriber can restore.
    pub replicated_at: Option<Timestamp>,
    /// If set, the reason why the log is no longer retained for this subscriber.
    pub lost: Option<String>,
}

impl Slots {
    /// Returns the lowest index of the slots that are not lost. Later entries must be retained.
    pub fn lowest_index(&self) -> Option<u64> {
        let live = self.by_name.values().filter(|slot| slot.lost.is_none());
        live.map(|slot| slot.index).min()
    }

    pub(crate) fn to_row(&self) -> Vec<u8> {
        codec::encode(VERSION, self)
    }

    pub(crate) fn from_row(row: Option<&[u8]>) -> Result<Self, PartitionError> {
        let Some(bytes) = row else {
            return Ok(Self::default());
        };
        codec::decode(VERSION, bytes)
            .map(|(_, slots)| slots)
            .map_err(|error| PartitionError::row("partition", error))
    }
}

impl Slot {
    /// Returns whether the slot is reserved for its holder.
    pub fn is_in_use(&self, now: Timestamp) -> bool {
        now.since(self.renewed_at) < LEASE
    }
}
