//! Marks: cumulative byte counts at points in the stream, so that size-based retention need not read events.

use roost_model::{SequenceNumber, codec};

use super::PARTITION;
use super::rows::Rows;
use crate::error::PartitionError;

const VERSION: u8 = 1;
const TAG: u8 = 2;

/// The total `bytes` ever stored before `sequence`, which starts a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mark {
    pub(crate) sequence: SequenceNumber,
    pub(crate) bytes: u64,
}

pub(crate) fn suffix(sequence: SequenceNumber) -> [u8; 9] {
    let mut suffix = [TAG; 9];
    suffix[1..].copy_from_slice(&sequence.get().to_be_bytes());
    suffix
}

impl Mark {
    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(VERSION, &self.bytes)
    }

    pub(crate) fn decode(suffix: &[u8], value: &[u8]) -> Result<Self, PartitionError> {
        let sequence: [u8; 8] = suffix
            .strip_prefix(&[TAG])
            .and_then(|rest| rest.try_into().ok())
            .ok_or_else(|| PartitionError::row("partition", "a mark's key has a wrong length"))?;
        let (_, bytes) = codec::decode::<u64>(VERSION, value)
            .map_err(|error| PartitionError::row("partition", error))?;
        Ok(Self {
            sequence: SequenceNumber(u64::from_be_bytes(sequence)),
            bytes,
        })
    }

    /// Returns the newest mark at or before an event.
    pub(crate) fn at_or_before(
        rows: &Rows,
        sequence: SequenceNumber,
    ) -> Result<Option<Self>, PartitionError> {
        let from = suffix(SequenceNumber::FIRST);
        let to = suffix(sequence.next());
        let row = rows.last_before(PARTITION, &from, &to)?;
        row.map(|(suffix, value)| Self::decode(&suffix, &value))
            .transpose()
    }

    /// Returns all marks, oldest first.
    pub(crate) fn all(rows: &Rows) -> impl Iterator<Item = Result<Self, PartitionError>> {
        let from = suffix(SequenceNumber::FIRST);
        let to = suffix(SequenceNumber(u64::MAX));
        rows.scan(PARTITION, &from, &to).map(|row| {
            let (suffix, value) = row?;
            Self::decode(&suffix, &value)
        })
    }
}
