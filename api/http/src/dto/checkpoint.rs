//! A checkpoint in responses.

use roost_actors::client::Checkpoint;
use roost_model::PartitionId;
use serde::Serialize;

/// How far a consumer group has read a partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Checkpoint))]
#[serde(rename_all = "camelCase")]
pub(crate) struct CheckpointDocument {
    consumer_group: String,
    partition: u16,
    /// The last processed event.
    sequence_number: u64,
    offset: String,
    updated_time_utc: String,
}

impl CheckpointDocument {
    pub(crate) fn new(group: &str, partition: PartitionId, checkpoint: &Checkpoint) -> Self {
        CheckpointDocument {
            consumer_group: group.to_owned(),
            partition: partition.get(),
            sequence_number: checkpoint.sequence.get(),
            offset: checkpoint.sequence.to_string(),
            updated_time_utc: checkpoint.updated_at.to_iso(),
        }
    }
}
