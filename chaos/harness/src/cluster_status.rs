use std::collections::BTreeMap;

use reqwest::Method;
use serde::Deserialize;

use super::{ServiceClient, Timeout, until};

/// The response to `GET /admin/cluster`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// The leader of the meta group, according to the responding node.
    #[serde(default)]
    pub meta_leader: Option<u64>,
    /// The level (format version) at which the cluster works.
    pub level: u8,
    pub nodes: Vec<NodeStatus>,
    pub partitions: Vec<PartitionStatus>,
}

/// A member of the cluster.
#[derive(Debug, Clone, Deserialize)]
pub struct NodeStatus {
    pub id: u64,
}

/// One partition of the hub.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionStatus {
    pub id: u16,
    /// The node that leads it, according to the responding node.
    pub leader: Option<u64>,
    /// The planned placement of its replicas.
    pub replicas: Vec<u64>,
    /// Its voters; empty when the responding node holds no replica.
    pub voters: Vec<u64>,
    pub term: Option<u64>,
    /// The last index of the responding node's log, and the last purged one.
    pub last_log_index: Option<u64>,
    pub purged_index: Option<u64>,
    /// The last entry that the responding node has applied.
    pub applied_index: Option<u64>,
    /// The last log index replicated to each node. Only the leader reports it.
    pub replicated: Option<BTreeMap<u64, Option<u64>>>,
}

impl ClusterStatus {
    /// Returns how many partitions each node leads, in the order of `nodes`.
    pub fn leaders(&self) -> Vec<(u64, usize)> {
        let led_by = |id| {
            self.partitions
                .iter()
                .filter(|p| p.leader == Some(id))
                .count()
        };
        self.nodes
            .iter()
            .map(|node| (node.id, led_by(node.id)))
            .collect()
    }

    /// Returns the node that leads the most partitions.
    pub fn busiest(&self) -> Option<u64> {
        self.leaders()
            .into_iter()
            .max_by_key(|(_, led)| *led)
            .map(|(id, _)| id)
    }

    /// Returns whether every partition has a leader, and the numbers of partitions led per node differ by at most one.
    pub fn is_even(&self) -> bool {
        let counts = self.leaders().into_iter().map(|(_, led)| led);
        let spread = counts.clone().max().unwrap_or(0) - counts.min().unwrap_or(0);
        spread <= 1
            && self
                .partitions
                .iter()
                .all(|partition| partition.leader.is_some())
    }

    /// Whether every partition has a leader other than `dead`.
    pub fn is_led_without(&self, dead: u64) -> bool {
        let survives = |leader: Option<u64>| leader.is_some_and(|leader| leader != dead);
        self.partitions
            .iter()
            .all(|partition| survives(partition.leader))
    }
}

impl ServiceClient {
    /// Returns the cluster status as reported by this client's node.
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn cluster(&self) -> anyhow::Result<ClusterStatus> {
        self.call(Method::GET, "/admin/cluster", None).await
    }

    /// Waits until the cluster status at this node satisfies `condition`.
    ///
    /// # Errors
    /// The wait times out.
    pub async fn until_led(
        &self,
        what: &str,
        timeout: Timeout,
        condition: impl Fn(&ClusterStatus) -> bool,
    ) -> anyhow::Result<ClusterStatus> {
        until(what, timeout, async || match self.cluster().await {
            Ok(status) if condition(&status) => Ok(status),
            Ok(status) => Err(format!("{:?}", status.leaders())),
            Err(error) => Err(format!("{error:#}")),
        })
        .await
    }
}
