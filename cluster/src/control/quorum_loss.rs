//! Finds partitions that cannot elect a leader with the nodes that are running.

use std::collections::BTreeSet;

use roost_model::{HubId, NodeId, PartitionId};

use crate::control::report::Reports;
use crate::ids::partition_group;
use crate::meta::MetaState;
use crate::replica::confirm::is_majority;

/// A partition without a majority of running voters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct QuorumLoss {
    pub(crate) hub: HubId,
    pub(crate) partition: PartitionId,
    /// The nodes that are down and may hold a replica.
    pub(crate) down: BTreeSet<NodeId>,
}

impl QuorumLoss {
    /// Finds all quorum losses, using the voters of the most up-to-date running replica, or the placement if none runs.
    pub(crate) fn find(meta: &MetaState, reports: &Reports) -> Vec<QuorumLoss> {
        let running = BTreeSet::from_iter(reports.running().into_iter().map(NodeId::get));
        let losses = meta.placements().filter_map(|(hub, partition, _)| {
            let members =
                BTreeSet::from_iter(meta.members(hub, partition).into_iter().map(NodeId::get));
            let best = reports.best(partition_group(hub, partition));
            let voters = best
                .map(|(_, best)| best.voters.as_slice())
                .unwrap_or_default();
            // A running node that has not responded may hold replicas that the reports do not show.
            let is_unknown = members
                .iter()
                .any(|id| running.contains(id) && !reports.0.contains_key(&NodeId(*id)));
            if is_majority(voters, &running)
                || (best.is_none()
                    && (is_unknown || is_initializing(meta, hub, partition, &running)))
            {
                return None;
            }
            let holders = voters.iter().flatten().chain(&members);
            let down = holders
                .filter(|id| !running.contains(id))
                .copied()
                .map(NodeId);
            Some(QuorumLoss {
                hub,
                partition,
                down: down.collect(),
            })
        });
        losses.collect()
    }
}

/// Returns whether a majority of a new partition's initial voters is running and about to initialize it.
fn is_initializing(
    meta: &MetaState,
    hub_id: HubId,
    partition: PartitionId,
    running: &BTreeSet<u64>,
) -> bool {
    let initial = meta
        .hubs
        .get(&hub_id)
        .and_then(|hub| hub.initial.get(usize::from(partition.get())));
    let placed = meta.replicas(hub_id, partition);
    let voters = BTreeSet::from_iter(placed.iter().map(|node| node.get()));
    initial.is_some_and(|initial| initial == placed) && is_majority(&[voters], running)
}

#[cfg(test)]
mod tests {
    use roost_partition::Position;

    use super::*;
    use crate::control::report::{NodeReport, ReplicaReport};
    use crate::meta::samples::{nodes, with_spare_nodes};

    /// The first `with_replicas` nodes of `running` have a replica of every partition, whose voters are 1, 2 and 3.
    fn find(running: &[u64], with_replicas: usize) -> Vec<BTreeSet<NodeId>> {
        let meta = with_spare_nodes();
        let mut reports = Reports::default();
        for (position, node) in running.iter().enumerate() {
            let replica = || ReplicaReport {
                last: Some(Position { index: 9, term: 1 }),
                voters: vec![[1, 2, 3].into()],
                ..ReplicaReport::default()
            };
            let groups = meta.partition_groups().filter(|_| position < with_replicas);
            let replicas = groups.map(|group| (group.0, replica())).collect();
            reports.0.insert(
                NodeId(*node),
                NodeReport {
                    replicas,
                    ..NodeReport::default()
                },
            );
        }
        QuorumLoss::find(&meta, &reports)
            .into_iter()
            .map(|loss| loss.down)
            .collect()
    }

    #[test]
    fn quorum_loss_is_judged_by_partition_voters_not_cluster_nodes() {
        assert_eq!(find(&[1, 2], 2), []);
        assert_eq!(find(&[1, 4, 5, 6], 1), vec![nodes(&[2, 3]); 4]);
        assert_eq!(find(&[4, 5, 6], 0), vec![nodes(&[1, 2, 3]); 4]);
        // The hubs were created a moment ago.
        assert_eq!(find(&[1, 2, 3], 0), []);
    }
}
