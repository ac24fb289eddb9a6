//! The commands of the meta group.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use bincode::{Decode, Encode};
use bytes::Bytes;
use roost_model::codec::{self, CodecError, Version};
use roost_model::document::{DocumentKey, StoredDocument};
use roost_model::routing::HubRouting;
use roost_model::{
    ETag, HubConfiguration, HubId, Level, NodeId, SequenceNumber, SharedAccessPolicy, Timestamp,
};

use super::access::AccessCommand;
use super::definition::{HubDefinition, StagedHub};
use super::records::{MovePhase, Reservation, Usage};
use super::settings::HubCertificate;
use super::site_change::SiteChange;
use super::topology::TopologyCommand;
use super::version::version_of;
use crate::meta::start::Start;

/// A replicated change of the cluster's state. The order of variants is the encoding: append only.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub enum MetaCommand {
    /// The first command of a cluster: its identity, first nodes and first hub.
    Form {
        cluster: u128,
        nodes: Vec<(NodeId, String)>,
        definition: Box<HubDefinition>,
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
        hub: HubId,
        name: String,
        /// How many groups the hub may have, the default one included.
        limit: u32,
    },
    /// Removes a consumer group from a hub.
    DeleteConsumerGroup { hub: HubId, name: String },
    /// Changes a hub's policies or certificate authorities.
    Access { hub: HubId, change: AccessCommand },
    /// Replaces a hub's configuration, which the proposer has checked.
    Configure {
        hub: HubId,
        configuration: Box<HubConfiguration>,
        /// The version that the change is based on.
        read: ETag,
    },
    /// Finishes an upgrade by raising the cluster's level.
    Raise {
        level: Level,
        /// The nodes confirmed to support the level.
        asked: BTreeSet<NodeId>,
    },
    /// Adds a hub whose events are numbered from zero.
    CreateHub(Box<HubDefinition>),
    /// Deletes a hub with all its data.
    DeleteHub(HubId),
    /// Sets or replaces the key that cluster commands need.
    SetClusterKey(SharedAccessPolicy),
    /// Sets, replaces or removes a hub's own certificate.
    SetCertificate(HubId, Option<HubCertificate>),
    /// Changes the placement of hubs.
    Placement(PlacementCommand),
    /// Changes a floating IP.
    Address(IpAddr, AddressCommand),
    /// Replaces a hub's routing by its next version, which the proposer has checked.
    SetRouting(HubId, Arc<HubRouting>),
    /// Creates, replaces or deletes a document of a hub.
    Document {
        hub: HubId,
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
    /// Changes the role of this site of a hub, or its copy of the primary's settings.
    Site(HubId, SiteChange),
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
    Commit(HubId, Box<StagedHub>),
    /// Cancels a reservation and discards its rows. A no-op after the commit.
    Release(HubId),
}

/// A change to the placement of hubs.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub enum PlacementCommand {
    /// Updates the load and disk usage on which placement is based.
    Weigh(Usage),
    /// Adds a hub that is confined to the given nodes.
    CreateHubOn(Box<HubDefinition>, BTreeSet<NodeId>),
    /// Starts copying a hub to the nodes in `to`. If `to` is empty, any node may be used.
    BeginMove {
        hub: HubId,
        to: BTreeSet<NodeId>,
        /// Bytes per second for each new node.
        rate: u64,
    },
    /// Ends a phase of a move. The proposer has seen that its work is done.
    EndPhase { id: u64, phase: MovePhase },
    /// Aborts a hub's move before the switching phase.
    AbortMove(HubId),
    /// Adds a hub whose events are numbered from `first_event`.
    CreateNumberedHub {
        definition: Box<HubDefinition>,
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
    Add { hub: HubId, holder: NodeId },
    /// Removes the address from a hub.
    Remove { hub: HubId },
    /// Assigns another holder if the address is still at `epoch`.
    Move { epoch: u64, to: NodeId },
}

impl MetaCommand {
    /// Returns the lowest level of a cluster that may log the command.
    ///
    /// Below the floor, only the commands that lead to it are allowed. The state is stored in the layout of its level,
    /// which would drop what the others change.
    pub(crate) fn level(&self) -> Level {
        match self {
            Self::Form { .. } | Self::Announce { .. } | Self::Join { .. } | Self::Raise { .. } => {
                Level::FIRST
            }
            Self::Document { key, .. } | Self::Restore(RestoreCommand::Stage(_, key, _)) => {
                key.kind.level()
            }
            Self::Site(_, change) => change.level(),
            Self::Configure { configuration, .. } => configuration.retention.level(),
            Self::CreateHub(hub)
            | Self::Placement(
                PlacementCommand::CreateHubOn(hub, _)
                | PlacementCommand::CreateNumberedHub {
                    definition: hub, ..
                },
            ) => hub.settings.configuration.retention.level(),
            _ => Level::FLOOR,
        }
    }

    /// Encodes the command so that every release that supports its level can read it.
    pub(crate) fn to_bytes(&self) -> Bytes {
        codec::encode(version_of(self.level()), self).into()
    }

    /// Decodes a command, rejecting versions above level `newest`.
    pub(crate) fn from_bytes(newest: Level, bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode_versioned(version_of(newest), bytes)
    }
}

#[cfg(test)]
mod tests {
    use roost_model::document::{SiteRecord, SiteRole};

    use super::*;
    use crate::meta::site_change::{CopiedItem, CopyStep};

    #[test]
    fn site_changes_keep_their_bytes() {
        let replace = SiteChange::Replace {
            expected: Box::default(),
            next: Box::new(SiteRecord::default().in_epoch(3, SiteRole::Standby)),
            at: Timestamp(9),
        };
        let copy = SiteChange::Copy(CopyStep {
            epoch: 3,
            revision: 4,
            settings_revision: 5,
            items: vec![CopiedItem::Routing(None), CopiedItem::Certificate(None)],
            is_last: true,
        });
        let expected: [&[u8]; 2] = [
            &[10, 19, 7, 0, 0, 0, 0, 0, 0, 0, 3, 1, 0, 0, 0, 0, 9],
            &[10, 19, 7, 1, 3, 4, 5, 2, 1, 0, 2, 0, 1],
        ];
        for (change, bytes) in [replace, copy].into_iter().zip(expected) {
            let command = MetaCommand::Site(HubId(7), change);
            assert_eq!(codec::encode(bytes[0], &command), bytes);
            assert_eq!(MetaCommand::from_bytes(Level::FLOOR, bytes), Ok(command));
        }
    }

    #[test]
    fn the_oldest_release_can_read_a_start_and_only_the_floor_a_change_of_settings() {
        let announce = MetaCommand::Announce {
            node: NodeId(1),
            start: Start::default(),
            address: String::new(),
            at: Timestamp(0),
        };
        let read = |level, command: &MetaCommand| {
            MetaCommand::from_bytes(level, &command.to_bytes()).is_ok()
        };
        assert!(read(Level::FIRST, &announce));
        let change = MetaCommand::DeleteHub(HubId(1));
        assert_eq!(change.level(), Level::FLOOR);
        assert!(read(Level::FLOOR, &change));
    }
}
