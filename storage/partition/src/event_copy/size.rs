//! Reads sizes from the chunks of a copy, for a program that only relays them.

use bytes::Bytes;
use roost_model::codec;

use super::held::CopyPlan;
use crate::chunk::{self, Content, Sequence};
use crate::error::SnapshotError;

/// The estimated size of a copy, in uncompressed bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct CopySize {
    pub reused: u64,
    pub missing: u64,
}

impl CopySize {
    /// Reads the first chunk of a copy.
    ///
    /// # Errors
    /// The chunk is damaged, or is not a plan.
    pub fn from_plan(first: Bytes) -> Result<Self, SnapshotError> {
        let Content::Plan(plan) = Sequence::default().open(chunk::decompress(first)?)? else {
            return Err(SnapshotError::Malformed);
        };
        let (_, plan) = codec::decode::<CopyPlan>(CopyPlan::VERSION, &plan)
            .map_err(|_| SnapshotError::Malformed)?;
        Ok(Self {
            reused: plan.reused_bytes,
            missing: plan.total_bytes.saturating_sub(plan.reused_bytes),
        })
    }

    /// Returns the uncompressed size of any chunk.
    ///
    /// # Errors
    /// The chunk's header is damaged.
    pub fn of_chunk(compressed: &[u8]) -> Result<u64, SnapshotError> {
        Ok(chunk::uncompressed_len(compressed)? as u64)
    }
}
