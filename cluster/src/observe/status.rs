//! One node's view of the cluster's status, for operators, health checks and the command line.

use std::collections::BTreeSet;

use openraft::async_runtime::watch::WatchReceiver as _;
use roost_admin::{ClusterStatus, HubReport, HubStatus, NodeStatus, PartitionStatus};
use roost_engine::GroupId;
use roost_model::{HubId, NodeId, PartitionId};

use crate::hub::Hub;
use crate::ids::{META_GROUP, partition_group};
use crate::meta::{MetaState, PlacedHub};

/// Fills in the leader fields and counts.
pub(crate) fn set_leaders(
    status: &mut ClusterStatus,
    meta: &MetaState,
    shown: HubId,
    leader: impl Fn(GroupId) -> Option<u64>,
) {
    status.meta_leader = leader(META_GROUP);
    let leader_of = |hub_id, number| leader(partition_group(hub_id, PartitionId(number)));
    for partition in &mut status.partitions {
        partition.leader = leader_of(shown, partition.id);
    }
    for HubReport { status: hub, .. } in &mut status.hubs {
        hub.led = (0..hub.partitions)
            .filter_map(|number| leader_of(HubId(hub.id), number))
            .count() as u16;
    }
    let leaders: Vec<u64> = meta.partition_groups().filter_map(leader).collect();
    for node in &mut status.nodes {
        node.leads = leaders.iter().filter(|leader| **leader == node.id).count();
    }
}

fn hub_report(meta: &MetaState, id: HubId, hub: &PlacedHub) -> HubReport {
    let configuration = &hub.settings.configuration;
    let nodes: BTreeSet<u64> = hub
        .placement
        .iter()
        .flatten()
        .map(|node| node.get())
        .collect();
    let status = HubStatus {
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
    };
    let site = meta.site(id);
    HubReport {
        status,
        site_role: site.role.into(),
        has_other_site: site.peer.is_some(),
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
                .hubs
                .iter()
                .map(|(id, hub)| hub_report(&meta, *id, hub))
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
        set_leaders(&mut status, &meta, self.id(), leader);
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
