//! The documents of `/admin/hubs/{name}/move`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Where a hub is to move.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct HubMove {
    /// Its future nodes; an empty list lets it use all.
    #[schema(required, example = json!([4, 5, 6]))]
    pub to: Option<Vec<u64>>,
    /// Bytes a second that each new node takes in at most; 50,000,000 when absent.
    #[schema(minimum = 65536)]
    pub rate: Option<u64>,
}

/// A move that has begun, or whose rate has changed.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct AcceptedMove {
    /// Bytes a second that each new node takes in at most.
    pub rate: u64,
    /// The hub's future nodes; empty for all.
    pub to: Vec<u64>,
}

/// The progress of a move.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MoveProgress {
    /// The hub's future nodes; empty for all.
    pub to: Vec<u64>,
    /// The phase that is under way.
    pub phase: MovePhase,
    /// Bytes a second that each new node takes in at most.
    pub rate: u64,
    /// The number of the hub's partitions.
    pub partitions: usize,
    /// Those that are through this phase.
    pub partitions_done: usize,
    /// About how many bytes the new nodes need, together; 0 once they have them.
    pub bytes: u64,
    /// About how many of them they have.
    pub bytes_done: u64,
    /// What holds the move up, if anything does.
    pub waiting_for: Vec<String>,
}

/// The phases of a move, in their order: the partitions are copied, their leaders switch, the floating IPs follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum MovePhase {
    Copying,
    Switching,
    Addresses,
}
