//! The body of `PUT` on a checkpoint.

use serde::Deserialize;

/// Where a consumer group is to go on.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = CheckpointUpdate))]
#[serde(rename_all = "camelCase")]
pub(crate) struct CheckpointRequest {
    /// The last event that is done with; a smaller number than before rewinds.
    pub(crate) sequence_number: Option<u64>,
}
