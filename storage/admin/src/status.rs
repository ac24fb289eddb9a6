//! The response of `GET /admin/cluster`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::Healing;
use crate::hub::HubReport;
use crate::monitor::{Problem, ProblemSeverity};

/// The cluster as one node sees it.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// The cluster's name.
    pub name: String,
    /// The responding node.
    pub answered_by: u64,
    /// The meta group's leader, if known.
    pub meta_leader: Option<u64>,
    /// All nodes.
    pub nodes: Vec<NodeStatus>,
    /// All hubs, the oldest first.
    pub hubs: Vec<HubReport>,
    /// The hub whose partitions are listed.
    pub hub: String,
    /// All partitions of that hub.
    pub partitions: Vec<PartitionStatus>,
    /// The cluster's time.
    #[schema(format = DateTime)]
    pub time: String,
    /// The source of that time.
    pub clock: TimeSource,
    /// The cluster's current level.
    pub level: u8,
    /// The highest level that the responding node's release supports.
    pub newest_level: u8,
    /// The setting for self-healing.
    pub healing: Healing,
    /// Empty when every node is up and every partition of every hub has all its replicas.
    pub problems: Vec<String>,
    /// Warnings that are not yet failures.
    pub notes: Vec<String>,
}

impl ClusterStatus {
    /// Appends the text of each finding to the problems or the notes.
    #[must_use]
    pub fn with_findings(mut self, findings: &[Problem]) -> Self {
        for finding in findings {
            match finding.severity {
                ProblemSeverity::Error => self.problems.push(finding.title.clone()),
                _ => self.notes.push(finding.title.clone()),
            }
        }
        self
    }
}

/// Fields beside those of [`ClusterStatus`] that explain why nodes are unreachable although they may be running.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MissingLinks {
    /// The responding node has closed its links because its disk hangs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub withdrawn: bool,
    /// The nodes that answer for another cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub other_cluster_nodes: Vec<u64>,
}

/// The source of a node's time: `agreed` by a majority of the clocks, `held` since the majority was last reachable, the
/// node's `own` clock, or `none` yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum TimeSource {
    Agreed,
    Held,
    Own,
    #[default]
    #[serde(other)]
    None,
}

/// One node.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// Its number.
    pub id: u64,
    /// Where its peers reach it.
    pub address: String,
    /// How often it was started; 0 if it never was.
    pub incarnation: u64,
    /// Whether the responding node has a live link to it.
    pub reachable: bool,
    /// The number of partitions that it leads.
    pub leads: usize,
    /// The number of partitions of which it should hold a replica.
    pub replicas: usize,
    /// How far its wall clock is ahead of the cluster's time; null without a recent reading.
    pub clock_offset_seconds: Option<f64>,
    /// The highest level that its release supports; null when it cannot be reached.
    pub newest_level: Option<u8>,
    /// Why it must not be stopped at the moment; null when it may be.
    pub needed: Option<String>,
    /// The version of its program; null when it cannot be reached.
    pub release: Option<String>,
    /// The free space on the disk of its data; null when it has not reported it.
    pub free_bytes: Option<u64>,
    /// Its rack or site; null if none is configured.
    pub zone: Option<String>,
    /// Whether it was down for the self-healing delay, and has not yet been back for that long.
    #[serde(default)]
    #[schema(required)]
    pub evacuated: bool,
}

/// One partition.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionStatus {
    /// Its number.
    pub id: u16,
    /// Its leader, if known.
    pub leader: Option<u64>,
    /// Where its replicas should be, the preferred leader first.
    pub replicas: Vec<u64>,
    /// Its voters, according to the responding node; empty if that node has no replica.
    pub voters: Vec<u64>,
    /// Its voters, according to its leader; empty without a leader.
    #[serde(default)]
    #[schema(required)]
    pub copies: Vec<u64>,
    /// The term of its leader.
    pub term: Option<u64>,
    /// The last log index of the responding node's replica.
    pub last_log_index: Option<u64>,
    /// The last applied index of the responding node's replica.
    pub applied_index: Option<u64>,
    /// The last index that is no longer in the responding node's log. A replica that is behind it needs a snapshot.
    pub purged_index: Option<u64>,
    /// If the responding node leads: the last log index on each node's disk; null for a node that has not answered yet.
    #[schema(value_type = Option<BTreeMap<String, Option<u64>>>)]
    pub replicated: Option<BTreeMap<u64, Option<u64>>>,
    /// How far the timestamp of its newest event is in the future; null when the responding node holds no replica.
    pub dated_ahead_seconds: Option<f64>,
}
