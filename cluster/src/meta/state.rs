//! The state of the meta group and the pure rules that change it.

mod addresses;
mod budget;
mod documents;
mod hubs;
mod layout;
mod lineages;
mod moves;
mod restores;
mod routing;
mod sites;
mod topology;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use bincode::{Decode, Encode};
use roost_model::codec::Version;
use roost_model::routing::HubRouting;
use roost_model::{
    HubId, Level, NodeId, PartitionId, SequenceNumber, SharedAccessPolicy, Timestamp,
};

pub(super) use self::layout::Head;
use super::command::MetaCommand;
use super::definition::HubDefinition;
use super::documents::Documents;

use super::outcome::{MetaOutcome, MetaRejection};
use super::records::{AddressRecord, Move, Reservation, Usage};
use super::settings::{HubCertificate, HubSettings};
use super::topology::Topology;
use crate::ids::FIRST_HUB;
use crate::meta::start::Start;

/// The replicated state of the meta group. Cheap to clone behind an `Arc`, never mutated in place.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct MetaState {
    /// Random identity of the cluster; none before it is formed.
    pub cluster: Option<u128>,
    /// The cluster's members.
    pub nodes: BTreeMap<NodeId, NodeRecord>,
    /// The ids of removed nodes, which are never reused.
    pub retired: BTreeSet<NodeId>,
    /// The hubs, by id.
    pub hubs: BTreeMap<HubId, PlacedHub>,
    /// The level that all nodes understand: nothing above it is proposed, stored or sent.
    pub level: Level,
    /// The highest hub id ever assigned. Ids are not reused.
    pub last_hub: HubId,
    /// Counts the changes of the list of hubs, of their certificates, moves, addresses and site records, and of the
    /// cluster key.
    pub revision: u64,
    /// The key that cluster commands need. Without one, the first hub's owner has these rights.
    pub cluster_key: Option<SharedAccessPolicy>,
    /// The certificates of hubs that do not use the nodes' server certificates.
    pub certificates: BTreeMap<HubId, HubCertificate>,
    /// The nodes to which hubs are confined. A hub without an entry may use all.
    pub homes: BTreeMap<HubId, BTreeSet<NodeId>>,
    /// The move in progress.
    pub moving: Option<Move>,
    /// The most recently measured load and disk usage.
    pub usage: Usage,
    /// The addresses of all hubs.
    pub addresses: BTreeMap<IpAddr, AddressRecord>,
    /// The routing of the hubs that ever had one.
    pub routing: BTreeMap<HubId, Arc<HubRouting>>,
    /// The documents of the hubs that have any.
    pub documents: BTreeMap<HubId, Arc<Documents>>,
    /// The initial sequence number of each hub whose streams do not begin at the default.
    pub first_events: BTreeMap<HubId, SequenceNumber>,
    /// The reservations of the hubs that are being restored, by hub id.
    pub restores: BTreeMap<HubId, Reservation>,
    /// Zones and self-healing.
    pub topology: Topology,
}

/// One node of the cluster.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub struct NodeRecord {
    /// Where its peers reach it, `host:port`.
    pub address: String,
    /// Its last admitted start, or the default if it has never started.
    pub start: Start,
    /// When it last announced itself.
    pub announced_at: Timestamp,
}

/// A hub's settings and the placement of its partitions.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub struct PlacedHub {
    /// Wanted replicas of each partition.
    pub replication: u8,
    /// For each partition the nodes that hold a replica, the preferred leader first.
    pub placement: Vec<Vec<NodeId>>,
    /// The placement that the hub was created with: only those replicas may initialize a group.
    pub initial: Vec<Vec<NodeId>>,
    /// The hub's settings.
    pub settings: HubSettings,
}

// === impl MetaState ===

impl MetaState {
    /// Whether the cluster has been formed.
    pub fn is_formed(&self) -> bool {
        self.cluster.is_some()
    }

    /// Returns whether the cluster or one of its hubs was restored or rescued, which leaves no initial placement.
    pub(crate) fn is_recovered(&self) -> bool {
        self.hubs.values().any(|hub| hub.initial.is_empty())
    }

    /// The replicas of a partition, the preferred leader first.
    pub fn replicas(&self, hub: HubId, partition: PartitionId) -> &[NodeId] {
        self.hubs
            .get(&hub)
            .and_then(|hub| hub.placement.get(usize::from(partition.get())))
            .map_or(&[], Vec::as_slice)
    }

    /// Applies a command; deterministic, and the same on every node.
    pub(crate) fn apply(&mut self, command: MetaCommand) -> MetaOutcome {
        if let Err(error) = self.check_site_allows(&command) {
            return MetaOutcome::Rejected(error.into_wire());
        }
        self.try_apply(command)
            .unwrap_or_else(MetaOutcome::Rejected)
    }

    fn dispatch(&mut self, command: MetaCommand) -> Result<MetaOutcome, MetaRejection> {
        if !self.is_formed() && !matches!(command, MetaCommand::Form { .. }) {
            return Err(MetaRejection::NotFormed);
        }
        match command {
            MetaCommand::Form {
                cluster,
                nodes,
                definition,
            } => self.form(cluster, nodes, *definition)?,
            MetaCommand::Announce {
                node,
                start,
                address,
                at,
            } => self.announce(node, start, address, at)?,
            MetaCommand::Join { node, address } => self.join(node, address)?,
            MetaCommand::Remove { node, after } => self.remove(node, after)?,
            MetaCommand::CreateConsumerGroup { hub, name, limit } => {
                let revision = self.settings_mut(hub)?.create_consumer_group(name, limit)?;
                return Ok(MetaOutcome::Revised(revision));
            }
            MetaCommand::DeleteConsumerGroup { hub, name } => {
                let revision = self.settings_mut(hub)?.delete_consumer_group(&name)?;
                return Ok(MetaOutcome::Revised(revision));
            }
            MetaCommand::Access { hub, change } => {
                let revision = self.settings_mut(hub)?.change_access(change)?;
                return Ok(MetaOutcome::Revised(revision));
            }
            MetaCommand::Configure {
                hub,
                configuration,
                read,
            } => {
                self.settings_mut(hub)?;
                self.check_names_are_free(Some(hub), &configuration)?;
                self.check_addresses_stay_aliases(hub, &configuration)?;
                self.check_ceilings(hub, &configuration)?;
                let revision = self.settings_mut(hub)?.configure(*configuration, read)?;
                return Ok(MetaOutcome::Revised(revision));
            }
            MetaCommand::Raise { level, asked } => self.raise(level, &asked)?,
            MetaCommand::CreateHub(hub) => return self.create_hub(*hub, BTreeSet::new()),
            MetaCommand::DeleteHub(hub) => return self.delete_hub(hub),
            MetaCommand::SetClusterKey(key) => return Ok(self.set_cluster_key(key)),
            MetaCommand::SetCertificate(hub, certificate) => {
                return self.change_certificate(hub, certificate);
            }
            MetaCommand::Placement(change) => return self.change_placement(change),
            MetaCommand::Address(ip, change) => return self.change_address(ip, change),
            MetaCommand::SetRouting(hub, routing) => return self.set_routing(hub, routing),
            MetaCommand::Document {
                hub,
                key,
                bytes,
                read,
            } => {
                return self.change_document(hub, key, bytes, read);
            }
            MetaCommand::Restore(step) => return self.change_restore(step),
            MetaCommand::Topology(change) => return self.change_topology(change),
            MetaCommand::Site(hub, change) => return self.change_site(hub, change),
        }
        Ok(MetaOutcome::Done)
    }

    fn form(
        &mut self,
        cluster: u128,
        nodes: Vec<(NodeId, String)>,
        hub: HubDefinition,
    ) -> Result<(), MetaRejection> {
        if self.is_formed() {
            return Err(MetaRejection::AlreadyFormed);
        }
        self.cluster = Some(cluster);
        for (node, address) in nodes {
            self.nodes.insert(node, NodeRecord::new(address));
        }
        self.insert_hub(FIRST_HUB, hub, BTreeSet::new());
        Ok(())
    }

    fn announce(
        &mut self,
        node: NodeId,
        start: Start,
        address: String,
        at: Timestamp,
    ) -> Result<(), MetaRejection> {
        let record = self
            .nodes
            .get_mut(&node)
            .ok_or(MetaRejection::UnknownNode(node))?;
        if !start.continues(&record.start) {
            return Err(MetaRejection::StaleIncarnation(node));
        }
        *record = NodeRecord {
            address,
            start,
            announced_at: at,
        };
        self.abandon_restores(node);
        Ok(())
    }

    fn join(&mut self, node: NodeId, address: String) -> Result<(), MetaRejection> {
        if self.retired.contains(&node) {
            return Err(MetaRejection::NodeIdUsed(node));
        }
        match self.nodes.get_mut(&node) {
            Some(record) if record.address == address => return Ok(()),
            // The node has never started, so its address may be corrected.
            Some(record) if !record.has_started() => record.address = address,
            Some(_) => return Err(MetaRejection::NodeIdUsed(node)),
            None => {
                self.nodes.insert(node, NodeRecord::new(address));
                if !self.topology.zones.is_empty() {
                    self.topology.joining.insert(node);
                }
                self.place();
            }
        }
        Ok(())
    }

    fn remove(&mut self, node: NodeId, expected_retired: u32) -> Result<(), MetaRejection> {
        if !self.nodes.contains_key(&node) {
            return Err(MetaRejection::UnknownNode(node));
        }
        if self.retired.len() != expected_retired as usize {
            return Err(MetaRejection::AnotherRemoval);
        }
        if self.nodes.len() == 1 {
            return Err(MetaRejection::LastNode(node));
        }
        self.nodes.remove(&node);
        self.retired.insert(node);
        self.topology.forget(node);
        self.abandon_restores(node);
        self.place();
        Ok(())
    }

    fn raise(
        &mut self,
        level: Level,
        checked_nodes: &BTreeSet<NodeId>,
    ) -> Result<(), MetaRejection> {
        if !self.nodes.keys().all(|node| checked_nodes.contains(node)) {
            return Err(MetaRejection::AnotherNode);
        }
        self.level = self.level.max(level);
        Ok(())
    }

    fn settings_mut(&mut self, hub: HubId) -> Result<&mut HubSettings, MetaRejection> {
        self.hubs
            .get_mut(&hub)
            .map(|hub| &mut hub.settings)
            .ok_or(MetaRejection::UnknownHub)
    }
}

// === impl PlacedHub ===

impl PlacedHub {
    /// Returns the parameters for recreating the hub in another cluster.
    pub(crate) fn without_placement(&self) -> HubDefinition {
        HubDefinition {
            // Cannot truncate: the placement was created from a `u16` count.
            partitions: self.placement.len() as u16,
            replication: self.replication,
            settings: self.settings.clone(),
        }
    }
}

// === impl NodeRecord ===

impl NodeRecord {
    pub(crate) fn new(address: String) -> NodeRecord {
        NodeRecord {
            address,
            start: Start::default(),
            announced_at: Timestamp(0),
        }
    }

    /// Returns whether the node has ever announced a start.
    pub fn has_started(&self) -> bool {
        self.start.incarnation.0 > 0
    }
}

#[cfg(test)]
mod tests;
