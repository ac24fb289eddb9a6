//! The documents that rescue or restore one hub.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The plan or the result of a hub's rescue.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RescuePlan {
    /// The nodes that are down and may hold replicas of these partitions. A rescue retires them.
    pub lost: Vec<u64>,
    /// The partitions without a quorum.
    pub partitions: Vec<RescuedPartition>,
    /// Other hubs that have lost their quorum with these nodes, and need a rescue of their own afterwards.
    pub other_hubs: Vec<String>,
}

/// A partition without a quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RescuedPartition {
    /// Its number.
    pub id: u16,
    /// The node with the best surviving replica; null if there is none, and the partition begins empty.
    pub node: Option<u64>,
    /// The last entry of that replica's log, as `index@term`.
    pub last_entry: Option<String>,
    /// Whether a voter has survived. If none has, any data may be lost, not only the latest writes.
    pub is_complete: bool,
}

/// The data loss that a rescue accepts.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HubRescue {
    /// The nodes whose data is permanently lost, exactly as the plan lists them. They are retired.
    #[schema(required, example = json!([11, 12]))]
    pub lost: Option<Vec<u64>>,
    /// The partitions to resume even though no complete replica has survived.
    pub accept_loss: Option<Vec<u16>>,
}

/// The response to a restore.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct RestoredHub {
    /// Its host name.
    pub name: String,
    /// Warnings about items that could not be restored, such as a floating IP that is in use, or that expire soon.
    pub warnings: Vec<String>,
}
