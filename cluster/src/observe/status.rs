//! One node's view of the cluster's status, for operators, health checks and the command line.

use std::collections::BTreeSet;

use openraft::async_runtime::watch::WatchReceiver as _;
use roost_admin::monitor::{Problem, ProblemSeverity};
use roost_admin::{HubStatus, NodeStatus, PartitionStatus};
use roost_engine::GroupId;
use roost_model::{HubId, NodeId, PartitionId};
use serde::Serialize;

use crate::hub::Hub;
use crate::ids::{META_GROUP, partition_group};
use crate::meta::{Healing, MetaState, UnitRecord};
use crate::time::TimeSource;

/// The cluster as one node sees it. [`roost_admin::ClusterStatus`] is the form that also reads older releases.
#[derive(Debug, Clone, Serialize)]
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
    pub hubs: Vec<HubStatus>,
    /// The hub whose partitions are listed.
    pub hub: String,
    /// All partitions of that hub.
    pub partitions: Vec<PartitionStatus>,
    /// The cluster's time, according to the responding node.
    pub time: String,
    /// See [`TimeSource`].
    pub clock: TimeSource,
    /// The level at which the cluster works.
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

// === impl ClusterStatus ===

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

    /// Fills in the leader fields and counts.
    pub(crate) fn set_leaders(
        &mut self,
        meta: &MetaState,
        shown: HubId,
        leader: impl Fn(GroupId) -> Option<u64>,
    ) {
        self.meta_leader = leader(META_GROUP);
        let leader_of = |hub_id, number| leader(partition_group(hub_id, PartitionId(number)));
        for partition in &mut self.partitions {
            partition.leader = leader_of(shown, partition.id);
        }
        for hub in &mut self.hubs {
            hub.led = (0..hub.partitions)
                .filter_map(|number| leader_of(HubId(hub.id), number))
                .count() as u16;
        }
        let leaders: Vec<u64> = meta.partition_groups().filter_map(leader).collect();
        for node in &mut self.nodes {
            node.leads = leaders.iter().filter(|leader| **leader == node.id).count();
        }
    }
}

fn hub_status(meta: &MetaState, id: HubId, hub: &UnitRecord) -> HubStatus {
    let configuration = &hub.settings.configuration;
    let nodes: BTreeSet<u64> = hub
        .placement
        .iter()
        .flatten()
        .map(|node| node.get())
        .collect();
    HubStatus {
        id: id.0,
        name: configuration.name.to_string(),
        aliases: configuration
            .aliases
            .iter()
            .map(ToString::to_string)
            .collect(),
        partitions: hub.placement.len() as u16,
        replication: hub.replication,
        nodes: nodes.into_iter().collect(),
        led: 0,
        home: meta
            .homes
            .get(&id)
            .into_iter()
            .flatten()
            .map(|node| node.get())
            .collect(),
        addresses: meta
            .addresses_of(id)
            .map(|(ip, record)| (ip, record.holder.get()))
            .collect(),
        moving: meta.move_of(id).map(|moving| moving.phase),
    }
}

// === impl Hub ===

impl Hub {
    /// Returns the local view of the cluster and this hub's partitions. [`Hub::survey`] also asks the other nodes.
    pub fn status(&self) -> ClusterStatus {
        let shared = self.shared();
        let meta = shared.meta_state();
        let own = meta.placements().filter(|(hub, ..)| *hub == self.id());
        let partitions = own.map(|(_, id, replicas)| self.partition_status(id, replicas));
        let clocks = self.cluster().clocks();
        let nodes = meta.nodes.iter().map(|(node, record)| NodeStatus {
            id: node.get(),
            address: record.address.clone(),
            incarnation: record.start.incarnation.0,
            reachable: *node == shared.me || shared.network.is_up(*node),
            replicas: meta
                .placements()
                .filter(|(.., replicas)| replicas.contains(node))
                .count(),
            clock_offset_seconds: clocks.offsets.get(node).map(|ms| *ms as f64 / 1000.0),
            newest_level: if *node == shared.me {
                Some(shared.config.newest_level.0)
            } else {
                shared.network.newest_level(*node).map(|level| level.0)
            },
            zone: meta.topology.zones.get(node).map(ToString::to_string),
            evacuated: meta.topology.evacuated.contains(node),
            ..NodeStatus::default()
        });
        let mut status = ClusterStatus {
            name: shared.config.name.clone(),
            answered_by: shared.me.get(),
            meta_leader: None,
            nodes: nodes.collect(),
            hubs: meta
                .units
                .iter()
                .map(|(id, hub)| hub_status(&meta, *id, hub))
                .collect(),
            hub: self.label(),
            partitions: partitions.collect(),
            time: self.cluster().clock().now().to_iso(),
            clock: clocks.source,
            level: meta.level.0,
            newest_level: shared.config.newest_level.0,
            healing: meta.topology.healing(),
            problems: Vec::new(),
            notes: Vec::new(),
        };
        let leader = |group| Some(shared.live_leader(&shared.group(group)?)?.get());
        status.set_leaders(&meta, self.id(), leader);
        status
    }

    fn partition_status(&self, id: PartitionId, replicas: &[NodeId]) -> PartitionStatus {
        let hosted = self.partition(id);
        let mut status = PartitionStatus {
            id: id.get(),
            replicas: replicas.iter().map(|node| node.get()).collect(),
            ..PartitionStatus::default()
        };
        if let Some(partition) = hosted {
            let group = &partition.inner.group;
            let metrics = group.raft.metrics();
            let metrics = metrics.borrow_watched();
            status.term = Some(metrics.current_term);
            status.last_log_index = metrics.last_log_index;
            status.applied_index = metrics.last_applied.map(|at| at.index);
            status.purged_index = metrics.purged.map(|at| at.index);
            let replicated = metrics.replication.as_ref();
            status.replicated = replicated.map(|progress| {
                let progress = progress.iter();
                progress
                    .map(|(id, at)| (*id, at.map(|at| at.index)))
                    .collect()
            });
            status.voters = metrics.membership_config.voter_ids().collect();
            let newest = partition.reader().bounds().last_enqueued_at;
            status.dated_ahead_seconds =
                Some(newest.since(self.cluster().clock().now()).as_secs_f64());
        }
        status
    }
}
