//! Turns the cluster layer's status into the documents of the admin routes.

use roost_admin::{
    ClusterStatus, Healing, HubStatus, MovePhase, NodeStatus, PartitionStatus, TimeSource,
};

/// Builds the document that [`Admin::status`](super::Admin::status) returns.
pub fn status_document(status: roost_cluster::ClusterStatus) -> ClusterStatus {
    ClusterStatus {
        name: status.name,
        answered_by: status.answered_by,
        meta_leader: status.meta_leader,
        nodes: status.nodes.into_iter().map(node).collect(),
        hubs: status.hubs.into_iter().map(hub).collect(),
        hub: status.hub,
        partitions: status.partitions.into_iter().map(partition).collect(),
        time: status.time,
        clock: match status.clock {
            roost_cluster::TimeSource::None => TimeSource::None,
            roost_cluster::TimeSource::Own => TimeSource::Own,
            roost_cluster::TimeSource::Agreed => TimeSource::Agreed,
            roost_cluster::TimeSource::Held => TimeSource::Held,
        },
        level: status.level,
        newest_level: status.newest_level,
        healing: Some(healing_document(status.healing)),
        problems: Some(status.problems),
        notes: status.notes,
    }
}

pub(crate) fn healing_document(healing: roost_cluster::Healing) -> Healing {
    Healing {
        enabled: healing.enabled,
        after_seconds: healing.after_seconds,
    }
}

pub(crate) fn move_phase(phase: roost_cluster::MovePhase) -> MovePhase {
    match phase {
        roost_cluster::MovePhase::Copying => MovePhase::Copying,
        roost_cluster::MovePhase::Switching => MovePhase::Switching,
        roost_cluster::MovePhase::Addresses => MovePhase::Addresses,
    }
}

fn node(node: roost_cluster::NodeStatus) -> NodeStatus {
    NodeStatus {
        id: node.id,
        address: node.address,
        incarnation: node.incarnation,
        reachable: node.reachable,
        leads: node.leads,
        replicas: node.replicas,
        clock_offset_seconds: node.clock_offset_seconds,
        newest_level: node.newest_level,
        needed: node.needed,
        release: node.release,
        free_bytes: node.free_bytes,
        zone: node.zone,
        evacuated: node.evacuated,
    }
}

fn hub(hub: roost_cluster::HubStatus) -> HubStatus {
    HubStatus {
        id: hub.id,
        name: hub.name,
        aliases: hub.aliases,
        partitions: hub.partitions,
        replication: hub.replication,
        nodes: hub.nodes,
        led: hub.led,
        home: hub.home,
        addresses: hub.addresses,
        moving: hub.moving.map(move_phase),
    }
}

fn partition(partition: roost_cluster::PartitionStatus) -> PartitionStatus {
    PartitionStatus {
        id: partition.id,
        leader: partition.leader,
        replicas: partition.replicas,
        voters: partition.voters,
        copies: partition.copies,
        term: partition.term,
        last_log_index: partition.last_log_index,
        applied_index: partition.applied_index,
        purged_index: partition.purged_index,
        replicated: partition.replicated,
        dated_ahead_seconds: partition.dated_ahead_seconds,
    }
}
