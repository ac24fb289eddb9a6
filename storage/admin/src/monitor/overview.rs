//! The document of `GET /admin/overview`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::lag::ConsumerGroupLag;

/// Statistics of one hub, collected from all nodes that respond.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    pub hub: String,
    /// When the statistics were collected.
    pub time: String,
    pub answered_by: u64,
    /// Registered devices; null while no replica of some partition answers.
    pub devices: Option<u64>,
    /// Connected devices; null if `devices` is null.
    pub connected_devices: Option<u64>,
    /// The total number of events ever stored; null if `devices` is null. Two readings give a rate.
    pub events: Option<u64>,
    /// The highest `fsyncP99Ms` of the nodes.
    pub fsync_p99_ms: Option<f64>,
    pub nodes: Vec<NodeOverview>,
    pub partitions: Vec<PartitionOverview>,
    /// The lag of each group, without per-partition details. Empty for a caller without ServiceConnect.
    pub consumer_groups: Vec<ConsumerGroupLag>,
    /// The classes of operations that have a limit.
    pub throttles: Vec<ThrottleOverview>,
    /// The refusals of devices in the last five minutes, the most frequent first, as recorded in the feed.
    pub refusals: Vec<RefusalCount>,
}

/// One node. Its version and numbers are null when it does not answer.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeOverview {
    pub id: u64,
    /// Whether the node reported its statistics.
    pub answers: bool,
    /// Always false.
    pub is_older: bool,
    pub version: Option<String>,
    /// The hub's sessions whose sockets it holds.
    pub connections: Option<u64>,
    /// The median of its fsyncs in the last 30 seconds; null if there was none.
    pub fsync_p50_ms: Option<f64>,
    /// The 99th percentile of the same fsyncs.
    pub fsync_p99_ms: Option<f64>,
}

/// One partition, as its leader reports it, or else its most advanced replica.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionOverview {
    pub id: u16,
    pub leader: Option<u64>,
    /// Null when no replica answers.
    pub term: Option<u64>,
    /// Events that it has ever stored; null when no replica answers.
    pub events: Option<u64>,
    pub replicas: Vec<ReplicaOverview>,
}

/// One replica of a partition.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaOverview {
    pub node: u64,
    /// False for a learner.
    pub votes: bool,
    /// Log entries that it lacks; null without a leader, or before it has answered the leader.
    pub entries_behind: Option<u64>,
}

/// The hub's limit for one class of operations.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ThrottleOverview {
    /// The name of its setting, such as `telemetry_per_second`.
    pub class: String,
    /// Operations per second, across all nodes.
    pub limit: u64,
    /// False while the hub counts operations without throttling them.
    pub enforced: bool,
    /// Operations requested in the last second, across all nodes.
    pub demand: u64,
}

/// The refusals with one error code.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RefusalCount {
    pub code: u32,
    /// For example `IotHubUnauthorized`.
    pub name: String,
    pub count: u64,
    /// Distinct devices. One that several nodes refused may count more than once.
    pub devices: u64,
}
