//! The row with the Raft group's latest membership, whose encoding is opaque to this crate.

use bytes::Bytes;
use roost_model::codec;

use super::PARTITION;
use super::rows::Rows;
use crate::error::PartitionError;
use crate::position::Position;

const VERSION: u8 = 1;
pub(crate) const KEY_SUFFIX: [u8; 1] = [1];

/// The entry that set the membership, and its bytes.
pub(crate) type Membership = (Option<Position>, Bytes);

pub(crate) fn encode(membership: &Membership) -> Vec<u8> {
    let (position, bytes) = membership;
    codec::encode(VERSION, &(*position, bytes.to_vec()))
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Membership, PartitionError> {
    let (_, (position, bytes)) = codec::decode::<(Option<Position>, Vec<u8>)>(VERSION, bytes)
        .map_err(|error| PartitionError::row("partition", error))?;
    Ok((position, bytes.into()))
}

pub(crate) fn read(rows: &Rows) -> Result<Option<Membership>, PartitionError> {
    rows.get(PARTITION, &KEY_SUFFIX)?
        .map(|bytes| decode(&bytes))
        .transpose()
}
