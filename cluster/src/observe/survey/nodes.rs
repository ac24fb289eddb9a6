//! Adds the nodes' own reports to the cluster's status: releases, disks, replicas that differ, and hubs
//! that have lost their quorum.

use std::collections::{BTreeMap, BTreeSet};

use roost_admin::ClusterStatus;
use roost_admin::monitor::ProblemKind;
use roost_engine::GroupId;
use roost_model::{HubId, NodeId};

use crate::control::quorum_loss::QuorumLoss;
use crate::control::report::Reports;
use crate::ids::list_nodes;
use crate::meta::MetaState;
use crate::observe::finding::Finding;

/// Fills in the nodes' fields, and returns what else the reports show.
pub(super) fn add_reports(
    status: &mut ClusterStatus,
    meta: &MetaState,
    reports: &Reports,
) -> Vec<Finding> {
    for node in &mut status.nodes {
        let report = reports.0.get(&NodeId(node.id));
        node.free_bytes = report.map(|report| report.free_bytes as u64);
        node.release = report.map(|report| report.release.clone());
    }
    let mut findings = Vec::new();
    for (node, report) in &reports.0 {
        for (group, replica) in &report.replicas {
            let name = || meta.group_name(GroupId(*group));
            if !replica.difference.is_empty() {
                let (group, sides) = (name(), replica.difference.clone());
                findings.push(Finding::ReplicasDiffer { group, sides });
            }
            // Both nodes report a contradiction. List it once, for the lower id.
            let should_report = |peer: &&NodeId| *peer > node || !reports.0.contains_key(peer);
            for peer in replica.contradicted_by.iter().filter(should_report) {
                let (group, node, peer) = (name(), *node, *peer);
                findings.push(Finding::LogsContradict { group, node, peer });
            }
        }
    }
    if status.meta_leader.is_some() {
        let advice = rescue_advice(meta, reports);
        findings.extend(advice.map(|text| Finding::Note(ProblemKind::Partition, text)));
    }
    findings
}

fn rescue_advice(meta: &MetaState, reports: &Reports) -> impl Iterator<Item = String> {
    let mut hubs = BTreeMap::<HubId, BTreeSet<NodeId>>::new();
    for loss in QuorumLoss::find(meta, reports) {
        hubs.entry(loss.hub).or_default().extend(loss.down);
    }
    hubs.into_iter().map(|(hub_id, down)| {
        let hub = meta.hub_label(hub_id);
        if down.iter().any(|node| meta.nodes.contains_key(node)) { format!(
                "{hub} has lost its quorum: bring {} back; if the data there is permanently lost, run `roost hub rescue {hub}`",
                list_nodes(down)
            ) } else { format!("{hub} has lost its quorum with nodes that were removed: run `roost hub rescue {hub}`") }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::report::{NodeReport, ReplicaReport};
    use crate::ids::partition_group;
    use crate::meta::samples::with_hubs;
    use crate::observe::survey::tests::status;

    #[test]
    fn differing_replicas_are_problems_and_each_node_shows_its_release() {
        let disk = |free_bytes| NodeReport {
            release: "9.9.9".to_owned(),
            free_bytes,
            disk_bytes: 1e10,
            reaches: [NodeId(3)].into(),
            ..NodeReport::default()
        };
        let mut leader = disk(0.0);
        let replica = ReplicaReport {
            difference: vec![vec![NodeId(2)], vec![NodeId(1), NodeId(3)]],
            ..ReplicaReport::default()
        };
        let group = partition_group(HubId(0), Default::default());
        leader.replicas.insert(group.0, replica);
        let reports = Reports([(NodeId(1), leader), (NodeId(2), disk(5e8))].into());
        let mut status = status();
        let findings = add_reports(&mut status, &with_hubs(&[1]), &reports);
        let expected =
            ["the replicas of partition 0 differ (nodes 1, 3 against node 2): replace node 2"];
        assert_eq!(
            Vec::from_iter(findings.iter().map(Finding::to_string)),
            expected
        );
        let releases = status.nodes.iter().map(|node| node.release.as_deref());
        assert_eq!(
            Vec::from_iter(releases),
            [Some("9.9.9"), Some("9.9.9"), None]
        );
    }
}
