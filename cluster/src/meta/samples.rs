//! Meta states for tests.

use std::collections::BTreeSet;

use roost_model::document::{Ceilings, DocumentKey, PeerSite, SiteRole};
use roost_model::{ETag, HubConfiguration, HubId, HubName, Level, NodeId, Timestamp};

use super::{
    HubDefinition, HubSettings, MetaCommand, MetaOutcome, MetaState, SiteChange, TopologyCommand,
};
use crate::control::hub_admin::new_cluster_key;

/// A hub with three replicas and one random key.
pub(crate) fn new_hub(name: &str, partitions: u16) -> Box<HubDefinition> {
    let configuration = HubConfiguration::new(HubName::parse(name).unwrap());
    let policies = [("owner".to_owned(), new_cluster_key())];
    Box::new(HubDefinition {
        partitions,
        replication: 3,
        settings: HubSettings::new(configuration, policies.into()),
    })
}

/// Three nodes with the hubs `hub0.local`, `hub1.local` and so on, with the given partition counts.
pub(crate) fn with_hubs(partitions: &[u16]) -> MetaState {
    let mut state = MetaState {
        level: Level::NEWEST,
        cluster_key: Some(new_cluster_key()),
        ..MetaState::default()
    };
    for (number, partitions) in partitions.iter().enumerate() {
        let hub = new_hub(&format!("hub{number}.local"), *partitions);
        let command = match number {
            0 => MetaCommand::Form {
                cluster: 7,
                nodes: [1, 2, 3]
                    .map(|id| (NodeId(id), format!("node{id}:7600")))
                    .into(),
                definition: hub,
            },
            _ => MetaCommand::CreateHub(hub),
        };
        state.try_apply(command).unwrap();
    }
    state
}

/// Two hubs of two partitions on nodes 1 to 3, and nodes 4 to 6 without replicas.
pub(crate) fn with_spare_nodes() -> MetaState {
    let mut state = with_hubs(&[2, 2]);
    state.homes = state
        .hubs
        .keys()
        .map(|id| (*id, nodes(&[1, 2, 3])))
        .collect();
    for id in 4..=6 {
        let node = NodeId(id);
        let address = format!("10.0.0.{id}:7600");
        state
            .try_apply(MetaCommand::Join { node, address })
            .unwrap();
    }
    state
}

/// A new cluster with one hub, and one node per entry of `zones`. An empty name stands for no zone.
pub(crate) fn in_zones(zones: &[&str], partitions: u16) -> MetaState {
    let mut state = MetaState {
        level: Level::NEWEST,
        cluster_key: Some(new_cluster_key()),
        ..MetaState::default()
    };
    let nodes = (1..=zones.len() as u64).map(|id| (NodeId(id), format!("10.0.0.{id}:7600")));
    let form = MetaCommand::Form {
        cluster: 7,
        nodes: nodes.collect(),
        definition: new_hub("hub0.local", partitions),
    };
    let healing = MetaCommand::Topology(TopologyCommand::InitializeHealing);
    let zones = (1..).zip(zones).map(|(node, zone)| set_zone(node, zone));
    for command in [form, healing].into_iter().chain(zones) {
        state.try_apply(command).unwrap();
    }
    state
}

/// Gives a hub a role and another site.
pub(crate) fn set_role(state: &mut MetaState, hub: HubId, epoch: u64, role: SiteRole) {
    let expected = Box::new(state.site(hub));
    let mut next = Box::new(expected.in_epoch(epoch, role));
    next.peer = Some(PeerSite::default());
    let at = Timestamp(epoch);
    let change = SiteChange::Replace { expected, next, at };
    let outcome = state.apply(MetaCommand::Site(hub, change));
    assert_eq!(outcome, MetaOutcome::Revised(state.revision));
}

pub(crate) fn set_zone(node: u64, zone: &str) -> MetaCommand {
    MetaCommand::Topology(TopologyCommand::SetZone(NodeId(node), zone.parse().ok()))
}

/// Returns a command that evacuates `ids`, with all other nodes up.
pub(crate) fn evacuate(ids: &[u64]) -> MetaCommand {
    MetaCommand::Topology(TopologyCommand::Evacuate {
        overdue: nodes(ids),
        down: nodes(ids),
        no_room: BTreeSet::new(),
    })
}

pub(crate) fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// Returns a command that stores a document of the given size, or deletes it.
pub(crate) fn put_document(
    hub: HubId,
    id: &str,
    bytes: Option<usize>,
    read: Option<ETag>,
) -> MetaCommand {
    MetaCommand::Document {
        hub,
        key: DocumentKey::of::<Ceilings>(id),
        bytes: bytes.map(|bytes| vec![1; bytes].into()),
        read,
    }
}
