//! The cluster's status as the leaders of all groups report it, with its problems.

mod nodes;
mod sites;

use std::collections::{BTreeMap, BTreeSet};

use roost_admin::ClusterStatus;
use roost_admin::monitor::{Problem, ProblemKind};
use roost_engine::GroupId;
use roost_model::{HubId, NodeId, PartitionId};

use crate::control::clock_sync::format_magnitude;
use crate::control::disk_space;
use crate::control::removal::{LeaderReport, check_removable};
use crate::hub::Hub;
use crate::ids::partition_group;
use crate::meta::MetaState;
use crate::observe::finding::Finding;
use crate::observe::redundancy::Findings;
use crate::observe::status::set_leaders;
use crate::site;
use crate::slot;
use crate::slot::status::SlotStatus;
use crate::store::Check;

/// Clock skew above this is reported.
const MAX_SKEW_SECONDS: f64 = 1.0;

// === impl Hub ===

impl Hub {
    /// Collects the cluster's status from the group leaders: this hub's partitions, the problems of all hubs, and which
    /// nodes can be stopped. Takes a second or two if nodes do not respond.
    pub async fn survey(&self) -> ClusterStatus {
        let (status, findings) = self.survey_findings().await;
        status.with_findings(&findings)
    }

    /// Like [`Hub::survey`], but returns the problems and notes beside the status, each with its kind.
    pub async fn survey_findings(&self) -> (ClusterStatus, Vec<Problem>) {
        let (status, findings) = match self.status_out_of_service() {
            Some(status) => status,
            None => {
                let status = self.query_status().await;
                // The node may have withdrawn during the queries.
                self.status_out_of_service().unwrap_or(status)
            }
        };
        (status, findings.into_iter().map(Problem::from).collect())
    }

    /// Returns the status of a node that has taken itself out of service. It reports only that, because its missing
    /// links and leaders say nothing about the other nodes.
    fn status_out_of_service(&self) -> Option<(ClusterStatus, Vec<Finding>)> {
        let shared = self.shared();
        let node = shared.me;
        let hung = shared.stores.hung.borrow().clone();
        let finding = match hung.filter(|_| shared.network.is_suspended()) {
            Some(disk) => Finding::Withdrawn { node, disk },
            None => Finding::Error(ProblemKind::Cluster, shared.withheld.borrow().clone()?),
        };
        Some((self.status(), vec![finding]))
    }

    async fn query_status(&self) -> (ClusterStatus, Vec<Finding>) {
        let shared = self.shared();
        let meta = shared.meta_state();
        let reachable = |node: &NodeId| shared.reaches(*node);
        let up_nodes: BTreeSet<NodeId> = meta.nodes.keys().copied().filter(reachable).collect();
        let mut leaders = BTreeMap::new();
        let mut led = BTreeMap::new();
        let (responses, addresses, reports, slots, modes) = tokio::join!(
            shared.query_leaders(&up_nodes),
            self.cluster().addresses(),
            shared.query_reports(),
            slot::status::collect(shared, None),
            site::modes::collect(shared)
        );
        // Query the stores last, so that they are checked against all rows that the leaders have reported as
        // replicated.
        let stores = shared.query_stores(Check::Current).await;
        for (node, groups) in responses {
            leaders.extend(groups.iter().map(|led| (led.group, node.get())));
            led.extend(groups.into_iter().map(|led| (led.group, led)));
        }
        // Read the state again, since the queries may have been slow.
        let meta = shared.meta_state();
        let mut status = self.status();
        set_leaders(&mut status, &meta, self.id(), |group| {
            leaders.get(&group.0).copied()
        });
        for partition in &mut status.partitions {
            let group = partition_group(self.id(), PartitionId(partition.id));
            let voters = led.get(&group.0).map(all_voters).unwrap_or_default();
            partition.copies = voters.into_iter().map(NodeId::get).collect();
        }
        let mut findings = Vec::new();
        for node in status.nodes.iter_mut().filter(|node| node.reachable) {
            let checked = check_removable(NodeId(node.id), &up_nodes, &meta, &led, &reports);
            node.needed = checked
                .err()
                .map(|error| error.to_string())
                .or_else(|| stores.why_node_is_needed(NodeId(node.id), &meta))
                .or_else(|| disk_space::why_node_is_needed(shared, NodeId(node.id)))
                .or_else(|| shared.why_node_must_serve(NodeId(node.id)));
            if !stores.0.contains_key(&NodeId(node.id)) {
                findings.push(Finding::NoHealthReport(node.id));
            }
        }
        let error = |kind| move |text| Finding::Error(kind, text);
        let note = |kind| move |text| Finding::Note(kind, text);
        let (in_cluster, at_node) = (ProblemKind::Cluster, ProblemKind::Node);
        findings.extend(shared.describe_other_clusters().map(error(in_cluster)));
        let foreign = self.cluster().foreign_nodes();
        findings.extend(problems(&status, &meta, &led, &foreign));
        findings.extend(stores.problems(&meta).into_iter().map(error(at_node)));
        findings.extend(addresses.into_iter().filter_map(|status| {
            let (ip, hub, node) = (status.address, status.hub, status.node);
            let text = format!("address {ip} of {hub} at node {node}: {}", status.problem?);
            Some(Finding::Error(at_node, text))
        }));
        findings.extend(notes(&status).into_iter().map(note(in_cluster)));
        let redundancy = Findings::at(shared, &meta);
        findings.extend(redundancy.problems.into_iter().map(error(in_cluster)));
        findings.extend(redundancy.notes.into_iter().map(note(in_cluster)));
        findings.extend(stores.warnings().into_iter().map(note(at_node)));
        findings.extend(shared.describe_drains().into_iter().map(note(at_node)));
        findings.extend(nodes::add_reports(&mut status, &meta, &reports));
        for (hub_id, slots) in slots {
            findings.extend(slot_findings(&meta, hub_id, slots));
        }
        findings.extend(sites::of_roles(&meta, modes));
        findings.extend(sites::of_waiting_primaries(self.cluster()));
        (status, findings)
    }
}

fn slot_findings(meta: &MetaState, hub: HubId, mut slots: Vec<SlotStatus>) -> Vec<Finding> {
    let standby = slots.iter().find(|slot| !slot.is_backup());
    let mut findings = Vec::from_iter(sites::of_slot(meta, hub, standby));
    slots.retain(SlotStatus::is_backup);
    let missing = slot::missing::note(meta, hub).filter(|_| slots.is_empty());
    findings.extend(missing.map(|text| Finding::Note(ProblemKind::Backup, text)));
    findings.extend(slots.into_iter().map(|slot| Finding::BackupSlot {
        hub: meta.hub_label(hub),
        slot: Box::new(slot),
    }));
    findings
}

fn all_voters(led: &LeaderReport) -> BTreeSet<NodeId> {
    led.voters.iter().flatten().copied().collect()
}

fn problems(
    status: &ClusterStatus,
    meta: &MetaState,
    led: &BTreeMap<u32, LeaderReport>,
    foreign: &BTreeSet<NodeId>,
) -> Vec<Finding> {
    let nodes = status.nodes.iter();
    let members = nodes.filter(|node| !foreign.contains(&NodeId(node.id)));
    let down = members.filter(|node| !node.reachable);
    let mut problems = Vec::from_iter(down.map(|node| match node.incarnation {
        0 => Finding::NeverStarted(node.id),
        _ => Finding::NodeDown(node.id),
    }));
    if status.meta_leader.is_none() {
        problems.push(Finding::NoMetaLeader);
    }
    let report_of = |group: GroupId| led.get(&group.0);
    let leaderless = list_partitions(meta, |group, _| report_of(group).is_none());
    problems.extend(leaderless.map(|partitions| Finding::NoLeader { partitions }));
    let moving = list_partitions(meta, |group, wanted| {
        report_of(group).is_some_and(|led| all_voters(led) != wanted.iter().copied().collect())
    });
    problems.extend(moving.map(|partitions| Finding::CreatingReplicas { partitions }));
    for node in status.nodes.iter().filter(|node| node.reachable) {
        let node = NodeId(node.id);
        let lags =
            |led: &LeaderReport| all_voters(led).contains(&node) && !led.reached.contains(&node);
        let lagging = list_partitions(meta, |group, _| report_of(group).is_some_and(lags));
        problems.extend(lagging.map(|partitions| Finding::Behind { node, partitions }));
    }
    problems
}

/// Formats a list of the partitions that satisfy `condition`, or returns `None` if none does. The condition receives a
/// partition's group id and its assigned nodes.
fn list_partitions(
    meta: &MetaState,
    condition: impl Fn(GroupId, &[NodeId]) -> bool,
) -> Option<String> {
    const HUBS_SHOWN: usize = 3;
    let mut hubs: BTreeMap<HubId, Vec<u16>> = BTreeMap::new();
    for (hub, partition, wanted) in meta.placements() {
        if condition(partition_group(hub, partition), wanted) {
            hubs.entry(hub).or_default().push(partition.get());
        }
    }
    let rest = (hubs.len() > HUBS_SHOWN).then(|| format!("{} hubs in all", hubs.len()));
    let shown = hubs.into_iter().take(HUBS_SHOWN);
    let shown = shown.map(|(hub, partitions)| list(partitions.into_iter()) + &meta.hub_suffix(hub));
    let parts: Vec<String> = shown.chain(rest).collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}

fn notes(status: &ClusterStatus) -> Vec<String> {
    let clocks = status.nodes.iter().filter_map(|node| {
        let offset = node.clock_offset_seconds?;
        (offset.abs() > MAX_SKEW_SECONDS).then(|| {
            let direction = if offset > 0.0 { "ahead" } else { "behind" };
            let by = format_magnitude((offset * 1000.0) as i64);
            format!(
                "the clock of node {} is {by} {direction}: check its NTP",
                node.id
            )
        })
    });
    let upgrade = (status.level < status.newest_level).then(|| {
        "an upgrade is not finished: when all nodes run the new release, and no rollback is needed, run \
         `roost cluster upgrade`"
            .to_owned()
    });
    let hubs = status.hubs.iter().map(|hub| &hub.status);
    let moving = hubs.filter(|hub| hub.moving.is_some());
    let moving = moving.map(|hub| {
        format!(
            "{0} is moving: `roost hub move {0}` shows its progress",
            hub.name
        )
    });
    clocks.chain(upgrade).chain(moving).collect()
}

/// Formats `partition 3` or `partitions 1, 2, 3 and 9 more`.
fn list(mut partitions: impl ExactSizeIterator<Item = u16>) -> String {
    const SHOWN: usize = 8;
    let count = partitions.len();
    let shown: Vec<String> = partitions
        .by_ref()
        .take(SHOWN)
        .map(|id| id.to_string())
        .collect();
    let shown = shown.join(", ");
    match count {
        1 => format!("partition {shown}"),
        _ if count <= SHOWN => format!("partitions {shown}"),
        _ => format!("partitions {shown} and {} more", count - SHOWN),
    }
}

#[cfg(test)]
mod tests {
    use roost_admin::{NodeStatus, PartitionStatus, TimeSource};

    use super::*;
    use crate::ids::FIRST_HUB;
    use crate::meta::samples::with_hubs;

    /// A healthy cluster with three nodes and one partition.
    pub(super) fn status() -> ClusterStatus {
        let node = |id| NodeStatus {
            id,
            address: String::new(),
            incarnation: 1,
            reachable: true,
            leads: 0,
            replicas: 1,
            clock_offset_seconds: Some(0.01),
            newest_level: Some(2),
            needed: None,
            release: None,
            free_bytes: None,
            zone: None,
            evacuated: false,
        };
        let partition = PartitionStatus {
            id: 0,
            leader: Some(1),
            replicas: vec![2, 1, 3],
            voters: vec![],
            copies: vec![1, 2, 3],
            term: None,
            last_log_index: None,
            applied_index: None,
            purged_index: None,
            replicated: None,
            dated_ahead_seconds: Some(0.0),
        };
        ClusterStatus {
            name: "roost".into(),
            answered_by: 1,
            meta_leader: Some(1),
            nodes: [1, 2, 3].map(node).into(),
            hubs: vec![],
            hub: String::new(),
            partitions: vec![partition],
            time: String::new(),
            clock: TimeSource::Agreed,
            level: 2,
            newest_level: 2,
            healing: Default::default(),
            problems: vec![],
            notes: vec![],
        }
    }

    fn texts(
        status: &ClusterStatus,
        meta: &MetaState,
        led: &BTreeMap<u32, LeaderReport>,
    ) -> Vec<String> {
        let problems = problems(status, meta, led, &BTreeSet::new());
        problems.iter().map(Finding::to_string).collect()
    }

    fn led(reached: &[u64]) -> BTreeMap<u32, LeaderReport> {
        let group = partition_group(FIRST_HUB, PartitionId(0)).0;
        let led = LeaderReport {
            group,
            voters: vec![[1, 2, 3].map(NodeId).into()],
            reached: reached.iter().copied().map(NodeId).collect(),
        };
        BTreeMap::from([(group, led)])
    }

    #[test]
    fn a_healthy_cluster_has_no_problems_or_notes() {
        let none: [String; 0] = [];
        assert_eq!(texts(&status(), &with_hubs(&[1]), &led(&[1, 2, 3])), none);
        assert_eq!(notes(&status()), none);
    }

    #[test]
    fn every_problem_is_reported() {
        let mut broken = status();
        (broken.nodes[1].reachable, broken.nodes[2].reachable) = (false, false);
        broken.nodes[2].incarnation = 0;
        (broken.meta_leader, broken.partitions[0].leader) = (None, None);
        let expected = [
            "node 2 is down",
            "node 3 has joined and was never started",
            "the meta group has no leader: too many nodes are down",
            "no leader: partition 0",
        ];
        assert_eq!(texts(&broken, &with_hubs(&[1]), &BTreeMap::new()), expected);

        let mut moving = with_hubs(&[1]);
        moving.hubs.get_mut(&FIRST_HUB).unwrap().placement[0] = [1, 2, 4].map(NodeId).into();
        let expected = [
            "replicas are being created: partition 0",
            "node 3 is behind: partition 0",
        ];
        assert_eq!(texts(&status(), &moving, &led(&[1, 2])), expected);
    }

    #[test]
    fn clock_skew_future_timestamps_and_an_unfinished_upgrade_are_noted() {
        let mut skewed = status();
        skewed.nodes[2].clock_offset_seconds = Some(-172_800.0);
        skewed.level = 1;
        let notes = notes(&skewed);
        assert_eq!(
            notes[0],
            "the clock of node 3 is 2days behind: check its NTP"
        );
        assert!(notes[1].contains("roost cluster upgrade"), "{}", notes[1]);
    }

    #[test]
    fn problems_of_several_hubs_name_the_hubs() {
        let meta = with_hubs(&[1, 2, 1, 1, 1]);
        let expected = "no leader: partitions 0, 1 of hub1.local; partition 0 of hub2.local; \
                        partition 0 of hub3.local; 4 hubs in all";
        assert_eq!(texts(&status(), &meta, &led(&[1, 2, 3])), [expected]);
    }

    #[test]
    fn long_lists_are_truncated() {
        assert_eq!(list([3].into_iter()), "partition 3");
        let many: Vec<u16> = (0..12).collect();
        assert_eq!(
            list(many.into_iter()),
            "partitions 0, 1, 2, 3, 4, 5, 6, 7 and 4 more"
        );
    }
}
