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

/// A node to add to the cluster.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct JoinNode {
    /// Unique in the cluster, and never used by another node before; at least 1.
    #[schema(minimum = 1)]
    pub id: Option<u64>,
    /// `host:port` at which the other nodes reach it.
    #[schema(example = "10.0.0.4:7070")]
    pub address: Option<String>,
}

/// What a node still has to give up before it is idle.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeDrain {
    /// Whether the node was told to drain.
    pub drained: bool,
    /// Whether its client listeners, or connections to them, are open.
    pub serves_devices: bool,
    /// Whether those listeners are open, and are not being closed.
    pub listening: bool,
    /// The Raft groups that it leads, other than those of which it has the only replica.
    pub leaderships: u32,
    /// The floating IPs that are assigned to it.
    pub addresses: u32,
}

/// The result of an upgrade.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
pub struct ClusterLevel {
    /// The cluster's current level.
    pub level: u8,
}

/// Something whose behaviour changes when the upgrade is finished.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct UpgradeChange {
    /// The name of its hub.
    pub hub: String,
    /// What it is, such as `policy service`.
    pub subject: String,
    /// How it behaves afterwards.
    pub change: String,
}

/// The setting for self-healing.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    ToSchema,
    bincode::Encode,
    bincode::Decode,
)]
#[serde(rename_all = "camelCase")]
pub struct Healing {
    /// Whether the replicas of a node that stays down are recreated on other nodes.
    pub enabled: bool,
    /// How long a node must be down before its replicas are recreated, and up before it gets replicas again.
    pub after_seconds: u64,
}

impl Healing {
    /// The setting of a new cluster. Its delay is longer than most machines take to reboot.
    pub const ON: Healing = Healing {
        enabled: true,
        after_seconds: 600,
    };

    /// Returns [`Healing::after_seconds`] as a duration.
    pub fn delay(self) -> std::time::Duration {
        std::time::Duration::from_secs(self.after_seconds)
    }
}

impl Default for Healing {
    /// The setting of a cluster that has never stored one.
    fn default() -> Healing {
        Healing {
            enabled: false,
            ..Healing::ON
        }
    }
}

/// A change of the setting for self-healing. An absent field keeps its value.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HealingChange {
    pub enabled: Option<bool>,
    /// 5 seconds to 30 days.
    #[schema(minimum = 5, maximum = 2592000)]
    pub after_seconds: Option<u64>,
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

/// The result of verifying all replicas of a partition.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct Verification {
    #[serde(flatten)]
    pub checksums: ReplicaChecksums,
    /// Problems with the data outside the tables, such as missing files.
    #[serde(default)]
    pub problems: Vec<String>,
}

impl Verification {
    /// Combines the checksums of the tables with the problems of the other stores.
    pub fn new(checksums: ReplicaChecksums, problems: Vec<String>) -> Self {
        Self {
            checksums,
            problems,
        }
    }
}
