//! The documents of `/admin/hubs/{name}/move`.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The destination of a hub's move.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct HubMove {
    /// Its future nodes; an empty list lets it use all.
    #[schema(required, example = json!([4, 5, 6]))]
    pub to: Option<Vec<u64>>,
    /// The maximum bytes per second that each new node receives; 50,000,000 when absent.
    #[schema(minimum = 65536)]
    pub rate: Option<u64>,
}

/// A move that has begun, or whose rate has changed.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct AcceptedMove {
    /// The maximum bytes per second that each new node receives.
    pub rate: u64,
    /// The hub's future nodes; empty for all.
    pub to: Vec<u64>,
}

/// The progress of a move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MoveProgress {
    /// The hub's future nodes; empty for all.
    pub to: Vec<u64>,
    /// The current phase.
    pub phase: MovePhase,
    /// The maximum bytes per second that each new node receives.
    pub rate: u64,
    /// The number of the hub's partitions.
    pub partitions: usize,
    /// The number of partitions that have completed this phase.
    pub partitions_done: usize,
    /// The estimated total bytes to copy to the new nodes; 0 once copying is complete.
    pub bytes: u64,
    /// The estimated bytes copied so far.
    pub bytes_done: u64,
    /// The conditions that block the move, if any.
    pub waiting_for: Vec<String>,
}

/// The phases of a move, in their order: the partitions are copied, their leaders switch, the floating IPs follow.
// The meta state stores the variants by position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum MovePhase {
    Copying,
    Switching,
    Addresses,
}
