//! A snapshot of all nodes' reports about one hub.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_actors::{HubClient, NodeReport, ReaderPosition, ReplicaReport};
use roost_groups::GroupSummary;
use roost_model::{NodeId, PartitionId, Timestamp};
use roost_partition::Gaps;

use crate::diagnostics::DiagnosticsExt as _;

#[derive(Debug)]
pub(crate) struct Survey {
    pub(crate) time: Timestamp,
    /// The report of each node, or `None` if it did not respond.
    pub(crate) nodes: BTreeMap<NodeId, Option<NodeReport>>,
    /// The sequence numbers that a restore skipped, in the partitions where a group is behind. This and the next
    /// two fields are filled in only for consumer lag.
    pub(crate) gaps: BTreeMap<PartitionId, Gaps>,
    pub(crate) kafka_groups: Vec<Arc<GroupSummary>>,
    /// The partitions that did not report their Kafka groups.
    pub(crate) unavailable_coordinators: Vec<u16>,
    /// For each partition, the node with the most authoritative replica, and that replica's index in its report.
    best_replicas: BTreeMap<PartitionId, (NodeId, usize)>,
}

impl Survey {
    pub(crate) async fn of(hub: &HubClient, timeout: Duration) -> Survey {
        let time = hub.now();
        let requests = hub
            .nodes()
            .into_iter()
            .map(|node| async move { (node, hub.node_report(node, timeout).await.ok()) });
        let nodes: BTreeMap<_, _> = join_all(requests).await.into_iter().collect();
        let mut replicas = Vec::new();
        for (node, report) in &nodes {
            for (index, replica) in report
                .iter()
                .flat_map(|report| &report.replicas)
                .enumerate()
            {
                // A deposed leader has a lower term than its successor.
                let rank = (replica.leads, replica.term, replica.next_sequence);
                replicas.push((rank, replica.partition, (*node, index)));
            }
        }
        replicas.sort_unstable();
        // The best replica of a partition comes last, and replaces the others.
        let best_replicas = replicas
            .into_iter()
            .map(|(_, partition, location)| (partition, location))
            .collect();
        Survey {
            time,
            nodes,
            gaps: BTreeMap::new(),
            kafka_groups: Vec::new(),
            unavailable_coordinators: Vec::new(),
            best_replicas,
        }
    }

    /// Returns the leader's replica of a partition, or else the most advanced one, and its node.
    pub(crate) fn partition(&self, partition: PartitionId) -> Option<(NodeId, &ReplicaReport)> {
        let (node, index) = *self.best_replicas.get(&partition)?;
        Some((node, self.nodes.get(&node)?.as_ref()?.replicas.get(index)?))
    }

    /// Returns the most authoritative replica of each partition that any node reported.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = &ReplicaReport> {
        let partitions = self.best_replicas.keys();
        partitions.filter_map(|partition| Some(self.partition(*partition)?.1))
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = &NodeReport> {
        self.nodes.values().flatten()
    }

    pub(crate) fn readers(&self) -> impl Iterator<Item = &ReaderPosition> {
        self.reports().flat_map(|report| &report.readers)
    }

    pub(crate) fn unresponsive_nodes(&self) -> Vec<u64> {
        let unresponsive = self.nodes.iter().filter(|(_, report)| report.is_none());
        unresponsive.map(|(node, _)| node.get()).collect()
    }
}
