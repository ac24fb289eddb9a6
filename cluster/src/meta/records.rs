//! Meta state records for moves, restores, usage and addresses.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
pub use roost_admin::MovePhase;
use roost_model::{HubId, Incarnation, NodeId};

/// An ongoing move of a hub to other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Move {
    /// The revision of the meta state at which the move was planned. Commands meant for an earlier plan carry another
    /// id and are rejected.
    pub id: u64,
    /// The hub.
    pub hub: HubId,
    /// The nodes that the hub is moving to; empty if it may use all nodes.
    pub to: BTreeSet<NodeId>,
    /// Maximum bytes per second that each new node receives.
    pub rate: u64,
    /// The current phase.
    pub phase: MovePhase,
    /// For each partition the nodes that receive its log in addition to the placement: the future placement before the
    /// switch, the former one after it.
    pub learners: Vec<Vec<NodeId>>,
}

/// An ongoing restore into the running cluster. It is abandoned if its node restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Reservation {
    /// The node that writes the rows.
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    /// A random value that distinguishes a retried command from another restore.
    pub(crate) token: u64,
}

/// Load and disk usage, measured before each placement decision. Updating it moves no replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Usage {
    /// The weight of each hub's replicas, if above 1. An idle, empty replica weighs 1.
    pub weights: BTreeMap<HubId, u32>,
    /// Nodes whose disks are nearly full.
    pub full: BTreeSet<NodeId>,
}

/// A floating IP, and the node that may hold it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct AddressRecord {
    /// The hub.
    pub hub: HubId,
    /// The node.
    pub holder: NodeId,
    /// The revision of the meta state that named this holder.
    pub epoch: u64,
}

// === impl Usage ===

impl Usage {
    pub(crate) fn weight(&self, hub: HubId) -> usize {
        self.weights.get(&hub).map_or(1, |weight| *weight as usize)
    }
}
