//! Deletes a consumer group's checkpoint.

use crate::context::{Context, Stop};
use crate::table::CHECKPOINT;

/// Deletes a checkpoint. The operation is never refused: deleting an unknown checkpoint changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct DeleteCheckpoint {
    /// The consumer group's name.
    pub group: String,
}

impl DeleteCheckpoint {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        context.tx.delete_unread(CHECKPOINT, self.group.as_bytes());
        Ok(())
    }
}
