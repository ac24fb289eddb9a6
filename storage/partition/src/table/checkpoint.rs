//! Rows of consumer groups' checkpoints.

use roost_model::{SequenceNumber, Timestamp, codec};

use crate::error::PartitionError;

const VERSION: u8 = 1;

/// How far a consumer group has read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Checkpoint {
    pub sequence: SequenceNumber,
    /// When the checkpoint was set.
    pub updated_at: Timestamp,
}

pub(crate) fn encode(checkpoint: &Checkpoint) -> Vec<u8> {
    codec::encode(VERSION, checkpoint)
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Checkpoint, PartitionError> {
    codec::decode(VERSION, bytes)
        .map(|(_, checkpoint)| checkpoint)
        .map_err(|error| PartitionError::row("checkpoint", error))
}
