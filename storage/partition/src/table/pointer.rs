//! The row that selects the current copy of a group's data. Each installed snapshot creates a new copy.

use roost_engine::{Batch, GroupId, StateStore};
use roost_model::codec;

use super::PARTITION;
use super::prefix::Prefix;
use crate::error::PartitionError;

const VERSION: u8 = 1;
/// The version of a pointer whose stream is in another copy. Since level 9.
const STREAM_VERSION: u8 = 2;

/// Returns the prefix of the current copy, which is copy 0 until the pointer is first written.
pub(crate) fn read(store: &StateStore, group: GroupId) -> Result<Prefix, PartitionError> {
    let decoded = match store.get(PARTITION, &group.0.to_be_bytes())? {
        None => Ok((0, 0)),
        Some(bytes) if codec::version(&bytes) == Some(VERSION) => {
            codec::decode::<u32>(VERSION, &bytes).map(|(_, copy)| (copy, copy))
        }
        Some(bytes) => codec::decode(STREAM_VERSION, &bytes).map(|(_, copies)| copies),
    };
    let (copy, stream) = decoded.map_err(|error| PartitionError::row("partition", error))?;
    Ok(Prefix::new(group, copy).with_stream(stream))
}

pub(crate) fn put(batch: &mut Batch, prefix: Prefix) {
    let value = if prefix.stream() == prefix {
        codec::encode(VERSION, &prefix.copy())
    } else {
        codec::encode(STREAM_VERSION, &(prefix.copy(), prefix.stream().copy()))
    };
    batch.put(PARTITION, &prefix.group().0.to_be_bytes(), &value);
}
