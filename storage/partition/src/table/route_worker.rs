//! Rows of route workers: each endpoint's progress and dead letters in this partition.

use roost_model::routing::{RouteWorkerId, RouteWorkerRecord, SetAside};
use roost_model::{ETag, SequenceNumber, codec};

use super::PARTITION;
use super::rows::Rows;
use crate::error::PartitionError;

const VERSION: u8 = 1;
pub(crate) const TAG: u8 = 3;
pub(crate) const DEAD_LETTER_TAG: u8 = 4;

/// The saved state of a route worker.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct StoredRouteWorker {
    pub id: RouteWorkerId,
    /// The version of the hub's routing when this was saved. A leader with an older version must not resume from here.
    pub routing: ETag,
    pub record: RouteWorkerRecord,
}

pub(crate) fn suffix(id: RouteWorkerId) -> [u8; 9] {
    let mut suffix = [TAG; 9];
    suffix[1..].copy_from_slice(&id.0.to_be_bytes());
    suffix
}

pub(crate) fn dead_letter_suffix(id: RouteWorkerId, sequence: SequenceNumber) -> [u8; 17] {
    let mut suffix = [DEAD_LETTER_TAG; 17];
    suffix[1..9].copy_from_slice(&id.0.to_be_bytes());
    suffix[9..].copy_from_slice(&sequence.get().to_be_bytes());
    suffix
}

pub(crate) fn encode_dead_letter(letter: &SetAside) -> Vec<u8> {
    codec::encode(VERSION, letter)
}

pub(crate) fn decode_dead_letter(bytes: &[u8]) -> Result<SetAside, PartitionError> {
    codec::decode(VERSION, bytes)
        .map(|(_, letter)| letter)
        .map_err(|error| PartitionError::row("partition", error))
}

impl StoredRouteWorker {
    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(VERSION, self)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, PartitionError> {
        codec::decode(VERSION, bytes)
            .map(|(_, worker)| worker)
            .map_err(|error| PartitionError::row("partition", error))
    }

    pub(crate) fn all(rows: &Rows) -> Result<Vec<Self>, PartitionError> {
        let all = rows.scan(PARTITION, &[TAG], &[TAG + 1]);
        all.map(|row| Self::decode(&row?.1)).collect()
    }
}
