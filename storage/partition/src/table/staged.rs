//! The row that records the events of an unfinished snapshot. It belongs to the node, and is not replicated.

use std::ops::Range;

use roost_engine::{Batch, GroupId, StateStore};
use roost_model::{SequenceNumber, codec};

use super::PARTITION;
use crate::error::PartitionError;

const VERSION: u8 = 1;

/// Events without a gap, with their index. In the current copy, they extend the replica's own events.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub(crate) struct StagedEvents {
    pub(crate) copy: u32,
    pub(crate) range: Range<SequenceNumber>,
}

/// Returns a key between the group's pointer and its first copy.
fn key(group: GroupId) -> Vec<u8> {
    [&group.0.to_be_bytes()[..], &[0]].concat()
}

impl StagedEvents {
    pub(crate) fn read(store: &StateStore, group: GroupId) -> Result<Option<Self>, PartitionError> {
        let Some(bytes) = store.get(PARTITION, &key(group))? else {
            return Ok(None);
        };
        let (_, staged) = codec::decode(VERSION, &bytes)
            .map_err(|error| PartitionError::row("partition", error))?;
        Ok(Some(staged))
    }

    pub(crate) fn put(batch: &mut Batch, group: GroupId, staged: Option<&Self>) {
        match staged {
            Some(staged) => batch.put(PARTITION, &key(group), &codec::encode(VERSION, staged)),
            None => batch.delete(PARTITION, &key(group)),
        }
    }
}
