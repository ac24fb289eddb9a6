//! The commands of the meta group.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use bincode::{Decode, Encode};
use roost_model::codec::Version;
use roost_model::document::{DocumentKey, StoredDocument};
use roost_model::routing::HubRouting;
use roost_model::{
    ETag, HubConfiguration, HubId, Level, NodeId, SequenceNumber, SharedAccessPolicy, Timestamp,
};

use super::access::AccessCommand;
use super::records::{MovePhase, Reservation, Usage};
use super::settings::{HubCertificate, HubSettings};
use super::topology::TopologyCommand;
use crate::meta::start::Start;

/// A replicated change of the cluster's state.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub enum MetaCommand {
    /// The first command of a cluster: its identity, first nodes and first hub.
    Form {
        cluster: u128,
        nodes: Vec<(NodeId, String)>,
        unit: Box<NewUnit>,
    },
    /// A node has started.
    Announce {
        node: NodeId,
        start: Start,
        address: String,
        at: Timestamp,
    },
    /// Adds a node. Its id must never have been used.
    Join { node: NodeId, address: String },
    /// Permanently removes a node, reassigns its replicas and retires its id.
    Remove {
        node: NodeId,
        /// Number of retired nodes at the time of the safety check. Detects concurrent removals.
        after: u32,
    },
    /// Adds a consumer group to a hub.
    CreateConsumerGroup {
        unit: HubId,
        name: String,
        /// How many groups the hub may have, the default one included.
        limit: u32,
    },
    /// Removes a consumer group from a hub.
    DeleteConsumerGroup { unit: HubId, name: String },
    /// Changes a hub's policies or certificate authorities.
    Access { unit: HubId, change: AccessCommand },
    /// Replaces a hub's configuration, which the proposer has checked.
    Configure {
        unit: HubId,
        configuration: Box<HubConfiguration>,
        /// The version that the change is based on.
        read: ETag,
    },
    /// Finishes an upgrade by raising the cluster's level. Added in level 2.
    Raise {
        level: Level,
        /// The nodes confirmed to support the level.
        asked: BTreeSet<NodeId>,
    },
    /// Adds a hub. This command and those below were added in level 3.
    CreateUnit(Box<NewUnit>),
    /// Deletes a hub with all its data.
    DeleteUnit(HubId),
    /// Sets or replaces the key that cluster commands need.
    SetClusterKey(SharedAccessPolicy),
    /// Sets, replaces or removes a hub's own certificate.
    SetCertificate(HubId, Option<HubCertificate>),
    /// Changes the placement of hubs. This command and the next were added in level 4.
    Placement(PlacementCommand),
    /// Changes a floating IP.
    Address(IpAddr, AddressCommand),
    /// Replaces a hub's routing by its next version, which the proposer has checked. Added in level 5.
    SetRouting(HubId, Arc<HubRouting>),
    /// Creates, replaces or deletes a document of a hub. This command and those below were added in level 6.
    Document {
        unit: HubId,
        key: DocumentKey,
        /// The new content, or `None` to delete the document.
        bytes: Option<Arc<[u8]>>,
        /// The version that the change is based on; `None` if the document did not exist.
        read: Option<ETag>,
    },
    /// Takes a step in the restore of a hub into the running cluster.
    Restore(RestoreCommand),
    /// Changes zones or self-healing.
    Topology(TopologyCommand),
}

/// A step in the restore of a hub.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub enum RestoreCommand {
    /// Reserves the next hub id, under which a node then writes the restored rows.
    Reserve(Reservation),
    /// Stores a document for the hub that is being restored under a reserved id.
    Stage(HubId, DocumentKey, StoredDocument),
    /// Turns a reservation into a hub.
    Commit(HubId, Box<RestoredUnit>),
    /// Cancels a reservation and discards its rows. A no-op after the commit.
    Release(HubId),
}

/// A hub whose partitions a node has written already.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub struct RestoredUnit {
    pub(crate) unit: NewUnit,
    pub(crate) certificate: Option<HubCertificate>,
    pub(crate) routing: Option<Arc<HubRouting>>,
    pub(crate) home: BTreeSet<NodeId>,
    /// The nodes assigned to each partition. All of them are among its initial voters.
    pub(crate) placement: Vec<Vec<NodeId>>,
}

/// A change to the placement of hubs.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub enum PlacementCommand {
    /// Updates the load and disk usage on which placement is based.
    Weigh(Usage),
    /// Adds a hub that is confined to the given nodes.
    CreateUnitOn(Box<NewUnit>, BTreeSet<NodeId>),
    /// Starts copying a hub to the nodes in `to`. If `to` is empty, any node may be used.
    BeginMove {
        unit: HubId,
        to: BTreeSet<NodeId>,
        /// Bytes per second for each new node.
        rate: u64,
    },
    /// Ends a phase of a move. The proposer has seen that its work is done.
    EndPhase { id: u64, phase: MovePhase },
    /// Aborts a hub's move before the switching phase.
    AbortMove(HubId),
    /// Adds a hub whose events are numbered from `first_event`. This command and those below were added in level 6.
    CreateNumberedUnit {
        unit: Box<NewUnit>,
        /// The nodes to which the hub is confined; empty if it may use all nodes.
        home: BTreeSet<NodeId>,
        first_event: SequenceNumber,
    },
    /// Confines a hub to the nodes that already host it.
    SetHome(HubId, BTreeSet<NodeId>),
    /// Changes the rate of a hub's move, in bytes per second.
    SetRate(HubId, u64),
}

/// A change of one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum AddressCommand {
    /// Adds the address to a hub.
    Add { unit: HubId, holder: NodeId },
    /// Removes the address from a hub.
    Remove { unit: HubId },
    /// Assigns another holder if the address is still at `epoch`.
    Move { epoch: u64, to: NodeId },
}

impl MetaCommand {
    /// Returns the level that introduced the command.
    pub(crate) fn level(&self) -> Level {
        match self {
            MetaCommand::Access {
                change: AccessCommand::PutPolicy { policy, .. },
                ..
            } => policy.permissions.level(),
            MetaCommand::Restore(RestoreCommand::Commit(_, hub)) => {
                let routing = hub.routing.iter().map(|routing| routing.document.level());
                routing.fold(hub.unit.policy_level().max(Level::DOCUMENTS), Level::max)
            }
            MetaCommand::Form { .. }
            | MetaCommand::Announce { .. }
            | MetaCommand::Join { .. }
            | MetaCommand::Remove { .. }
            | MetaCommand::CreateConsumerGroup { .. }
            | MetaCommand::DeleteConsumerGroup { .. }
            | MetaCommand::Access {
                change:
                    AccessCommand::DeletePolicy { .. }
                    | AccessCommand::ReplacePolicyKey { .. }
                    | AccessCommand::PutAuthority { .. }
                    | AccessCommand::DeleteAuthority { .. }
                    | AccessCommand::AskForProof { .. }
                    | AccessCommand::VerifyAuthority { .. }
                    | AccessCommand::PutRevocationList { .. },
                ..
            }
            | MetaCommand::Configure { .. } => Level::FIRST,
            MetaCommand::Raise { .. } => Level::UPGRADES,
            MetaCommand::CreateUnit(_)
            | MetaCommand::DeleteUnit(_)
            | MetaCommand::SetClusterKey(_)
            | MetaCommand::SetCertificate(..) => Level::HUBS,
            MetaCommand::Placement(
                PlacementCommand::Weigh(_)
                | PlacementCommand::CreateUnitOn(..)
                | PlacementCommand::BeginMove { .. }
                | PlacementCommand::EndPhase { .. }
                | PlacementCommand::AbortMove(_),
            )
            | MetaCommand::Address(
                _,
                AddressCommand::Add { .. }
                | AddressCommand::Remove { .. }
                | AddressCommand::Move { .. },
            ) => Level::MOVES,
            MetaCommand::SetRouting(_, routing) => routing.document.level(),
            MetaCommand::Placement(
                PlacementCommand::CreateNumberedUnit { .. }
                | PlacementCommand::SetHome(..)
                | PlacementCommand::SetRate(..),
            )
            | MetaCommand::Restore(RestoreCommand::Reserve(_) | RestoreCommand::Release(_))
            | MetaCommand::Topology(
                TopologyCommand::SetZone(..)
                | TopologyCommand::InitializeHealing
                | TopologyCommand::SetHealing { .. }
                | TopologyCommand::Evacuate { .. }
                | TopologyCommand::Readmit(_),
            ) => Level::DOCUMENTS,
            MetaCommand::Document { key, .. }
            | MetaCommand::Restore(RestoreCommand::Stage(_, key, _)) => key.kind.level(),
        }
    }

    /// Returns whether a cluster at `level` may log the command. `Raise` is exempt: its proposer checks all nodes.
    pub(crate) fn is_allowed_at(&self, level: Level) -> bool {
        matches!(self, MetaCommand::Raise { .. }) || self.level() <= level
    }
}

/// The size and settings of a new hub.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub struct NewUnit {
    /// Partitions of the hub, 1–128, fixed at creation.
    pub partitions: u16,
    /// Wanted replicas of each partition; fewer nodes mean fewer replicas.
    pub replication: u8,
    /// The hub's first settings.
    pub settings: HubSettings,
}

impl NewUnit {
    /// Returns the cluster level that is needed to store the hub's policies.
    pub(crate) fn policy_level(&self) -> Level {
        let policies = self.settings.policies.values();
        policies
            .map(|policy| policy.permissions.level())
            .max()
            .unwrap_or_default()
    }
}
