//! Stores a consumer group's checkpoint.

use roost_model::SequenceNumber;
use roost_model::limits::MAX_CONSUMER_GROUP_CHARS;

use crate::context::{Context, Stop};
use crate::rejection::Rejection;
use crate::table::checkpoint::Checkpoint;
use crate::table::{self, CHECKPOINT};

/// Stores a checkpoint, which may move backwards so that consumers can rewind. Fails with
/// [`Rejection::InvalidCheckpoint`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SetCheckpoint {
    /// The consumer group's name, 1 to [`MAX_CONSUMER_GROUP_CHARS`] characters.
    pub group: String,
    /// The last event that the group has read. It must exist or have been trimmed.
    pub sequence: SequenceNumber,
}

impl SetCheckpoint {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Checkpoint, Stop> {
        let is_valid_name = (1..=MAX_CONSUMER_GROUP_CHARS).contains(&self.group.chars().count());
        if !is_valid_name || self.sequence >= context.row.next {
            return Err(Rejection::InvalidCheckpoint.into());
        }
        let checkpoint = Checkpoint {
            sequence: self.sequence,
            updated_at: context.at,
        };
        let value = table::checkpoint::encode(&checkpoint);
        context
            .tx
            .put_unread(CHECKPOINT, self.group.as_bytes(), &value);
        Ok(checkpoint)
    }
}
