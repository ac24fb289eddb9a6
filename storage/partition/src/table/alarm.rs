//! The entries that hold the progress of alarm rules, and the history of alarms.
//!
//! ```text
//! key of a past alarm = time of clearing (u64 BE), number (u64 BE), device, 0, rule
//!                       └──────────────── position ──────────────┘  └─ its index ─┘
//! ```

use bincode::{Decode, Encode};
use roost_model::alarm::{AlarmRecord, HistoryPosition};
use roost_model::document::RuleGroup;
use roost_model::kv::{Entry, Key, Keyspace};
use roost_model::{DeviceId, PartitionId, SequenceNumber, Timestamp};

use crate::error::PartitionError;

pub(crate) const HISTORY_HEAD: &[u8] = b"alarm history";

/// The first bytes of a past alarm's key.
pub(crate) type Position = [u8; 16];

/// How far a group of rules on values has read the stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AlarmCursor {
    /// Counts the evaluations that were applied, so that none is applied twice.
    pub(crate) step: u64,
    /// The first event that has not been evaluated.
    pub(crate) next: SequenceNumber,
    pub(crate) saved_at: Timestamp,
}

/// The size of a partition's history of alarms.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct HistoryHead {
    pub(crate) next_number: u64,
    pub(crate) count: u64,
    /// No past alarm has a lower position. Scans start here, so that they skip the tombstones of older ones.
    pub(crate) first: Position,
}

pub(crate) fn cursor_key(group: RuleGroup) -> Key {
    let name = match group {
        RuleGroup::Plain => "alarm cursor",
        RuleGroup::Windowed => "window cursor",
    };
    Key::new(Keyspace::Partition, name)
}

pub(crate) fn cursor_keys() -> [Key; 2] {
    [RuleGroup::Plain, RuleGroup::Windowed].map(cursor_key)
}

pub(crate) fn history_head_key() -> Key {
    Key::new(Keyspace::Partition, HISTORY_HEAD)
}

pub(crate) fn open_key(device: &DeviceId, rule: &str) -> Key {
    Key::of_device(Keyspace::Alarm, device, rule.as_bytes())
}

pub(crate) fn past_key(position: &Position, index: &[u8]) -> Key {
    Key::new(Keyspace::PastAlarm, [position.as_slice(), index].concat())
}

pub(crate) fn position(cleared_at: Timestamp, number: u64) -> Position {
    ((u128::from(cleared_at.0) << 64) | u128::from(number)).to_be_bytes()
}

pub(crate) fn history_position(position: Position, partition: PartitionId) -> HistoryPosition {
    let both = u128::from_be_bytes(position);
    HistoryPosition {
        cleared_at: Timestamp((both >> 64) as u64),
        number: both as u64,
        partition,
    }
}

/// Splits the key of a past alarm into its position and the key of its index.
pub(crate) fn split_past_key(key: &[u8]) -> Result<(Position, &[u8]), PartitionError> {
    let parts = key.split_first_chunk::<16>();
    let (position, index) =
        parts.ok_or_else(|| PartitionError::row("alarm", "a key is truncated"))?;
    Ok((*position, index))
}

/// Decodes an open or pending alarm.
pub(crate) fn decode(entry: &Entry) -> Result<AlarmRecord, PartitionError> {
    AlarmRecord::from_entry(entry).map_err(|error| PartitionError::row("alarm", error))
}
