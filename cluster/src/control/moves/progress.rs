//! Computes the progress of a move from the nodes' reports.

use std::collections::{BTreeMap, BTreeSet};

pub use roost_admin::MoveProgress;
use roost_model::{NodeId, PartitionId};

use crate::control::usage::{LeaderProgress, NodeUsage, ReplicaUsage};
use crate::meta::{MetaState, Move, MovePhase};

type Reports = BTreeMap<NodeId, NodeUsage>;

/// A replica that a move creates.
pub(super) struct NewReplica {
    pub(super) node: NodeId,
    pub(super) bytes: f64,
    bytes_done: f64,
}

/// Estimates the progress of a move from the usage that the nodes report.
pub(super) fn estimate(meta: &MetaState, moving: &Move, reports: &Reports) -> MoveProgress {
    let is_copying = moving.phase == MovePhase::Copying;
    let mut waiting_for = BTreeSet::new();
    let mut partitions_done = 0;
    for (number, learners) in (0..).zip(&moving.learners) {
        let wanted = if is_copying {
            learners
        } else {
            meta.replicas(moving.hub, PartitionId(number))
        };
        let wanted: BTreeSet<NodeId> = wanted.iter().copied().collect();
        let down = wanted.iter().filter(|node| !reports.contains_key(node));
        waiting_for.extend(down.map(|node| format!("node {node}, which does not answer")));
        let Some((leader, lead)) = leader_of(number, reports) else {
            waiting_for.insert(format!("a leader of partition {number}"));
            continue;
        };
        partitions_done += usize::from(if is_copying {
            wanted.is_subset(&lead.caught_up)
        } else {
            lead.voters == wanted && wanted.contains(&leader)
        });
    }
    let copies = if is_copying {
        copies(meta, moving, reports)
    } else {
        Vec::new()
    };
    if moving.phase == MovePhase::Addresses {
        let home = meta.nodes_of(moving.hub);
        let unmoved = meta.addresses_of(moving.hub);
        let unmoved = unmoved.filter(|(_, record)| !home.contains(&record.holder));
        waiting_for.extend(unmoved.map(|(ip, _)| format!("a new node to take {ip}")));
    }
    MoveProgress {
        to: moving.to.iter().map(|node| node.get()).collect(),
        phase: moving.phase,
        rate: moving.rate,
        partitions: moving.learners.len(),
        partitions_done,
        bytes: copies.iter().map(|copy| copy.bytes as u64).sum(),
        bytes_done: copies.iter().map(|copy| copy.bytes_done as u64).sum(),
        waiting_for: waiting_for.into_iter().collect(),
    }
}

/// Returns the replicas that the copying phase creates, assuming that each will be as large as its partition's largest
/// replica.
pub(super) fn copies(meta: &MetaState, moving: &Move, reports: &Reports) -> Vec<NewReplica> {
    let mut copies = Vec::new();
    for (number, learners) in (0..).zip(&moving.learners) {
        let present = meta.replicas(moving.hub, PartitionId(number));
        let bytes = replicas(number, reports)
            .map(|(_, replica)| replica.bytes)
            .fold(0.0, f64::max);
        let lead = leader_of(number, reports).map(|(_, lead)| lead);
        for node in learners.iter().filter(|node| !present.contains(node)) {
            let new_replica = replicas(number, reports).find(|(at, _)| at == node);
            let bytes_done = if lead.is_some_and(|lead| lead.caught_up.contains(node)) {
                bytes
            } else {
                new_replica.map_or(0.0, |(_, usage)| {
                    usage.bytes.max(usage.received_bytes).min(bytes)
                })
            };
            copies.push(NewReplica {
                node: *node,
                bytes,
                bytes_done,
            });
        }
    }
    copies
}

fn replicas(partition: u16, reports: &Reports) -> impl Iterator<Item = (NodeId, &ReplicaUsage)> {
    let all = reports
        .iter()
        .flat_map(|(node, report)| report.replicas.iter().map(|replica| (*node, replica)));
    all.filter(move |(_, replica)| replica.partition == partition)
}

/// Returns the partition's leader if exactly one node claims to lead. A deposed leader may still claim to.
fn leader_of(partition: u16, reports: &Reports) -> Option<(NodeId, &LeaderProgress)> {
    let mut leaders = replicas(partition, reports)
        .filter_map(|(node, replica)| Some((node, replica.lead.as_ref()?)));
    leaders.next().filter(|_| leaders.next().is_none())
}
