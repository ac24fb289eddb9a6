//! The body of `PUT` on a checkpoint.

use serde::Deserialize;

/// A consumer group's new checkpoint.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = CheckpointUpdate))]
#[serde(rename_all = "camelCase")]
pub(crate) struct CheckpointRequest {
    /// The last processed event. A lower number than before rewinds the group.
    pub(crate) sequence_number: Option<u64>,
}
