//! The documents below `/admin/cluster`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Checksums of all replicas of a partition, as of the same entry of its log.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaChecksums {
    /// The partition's number.
    pub partition: u16,
    /// The index of that entry.
    pub applied_index: u64,
    /// The checksums by node, in hex; null for a node that did not answer.
    #[schema(value_type = BTreeMap<String, Option<String>>)]
    pub replicas: BTreeMap<u64, Option<String>>,
}

/// A node that is to join the cluster.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct JoinNode {
    /// Unique in the cluster, and never used by another node before; at least 1.
    #[schema(minimum = 1)]
    pub id: Option<u64>,
    /// `host:port` at which the other nodes reach it.
    #[schema(example = "10.0.0.4:7070")]
    pub address: Option<String>,
}

/// The result of an upgrade.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
pub struct ClusterLevel {
    /// The level at which the cluster works.
    pub level: u8,
}

/// A new cluster key.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterKey {
    /// With `SharedAccessKeyName=clusteroperator`.
    pub connection_string: String,
}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterKey").finish_non_exhaustive()
    }
}
