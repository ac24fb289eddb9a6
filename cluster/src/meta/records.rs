//! What the meta state holds about moves, restores, usage and addresses.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use roost_model::{Incarnation, NodeId, UnitId};
use serde::{Deserialize, Serialize};

/// A hub on its way to other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Move {
    /// The revision of the meta state at which it was planned. It fences commands that were meant for an earlier plan.
    pub id: u64,
    /// The hub.
    pub unit: UnitId,
    /// Its future home; empty for all nodes.
    pub to: BTreeSet<NodeId>,
    /// Bytes a second that each new node takes in at most.
    pub rate: u64,
    /// How far it has come.
    pub phase: MovePhase,
    /// For each partition the nodes that get its log beside the placement: the future placement before the switch, the
    /// former one after it.
    pub learners: Vec<Vec<NodeId>>,
}

/// The steps of a move, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MovePhase {
    /// The new nodes are sent the partitions. Only this phase can be aborted.
    Copying,
    /// Voters and leaders follow the new placement.
    Switching,
    /// The hub's addresses move, one after the other.
    Addresses,
}

/// A restore into the running cluster that is under way. It ends with the process that began it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Reservation {
    /// The node that writes the rows.
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    /// Random; tells a repeated command from another restore.
    pub(crate) token: u64,
}

/// What placement knows of load and disks. It is measured before each decision, and changes no placement by itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Usage {
    /// How many idle, empty replicas one replica of a hub counts for, where that is more than one.
    pub weights: BTreeMap<UnitId, u32>,
    /// Nodes whose disks are nearly full.
    pub full: BTreeSet<NodeId>,
}

/// A floating IP, and the node that may hold it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct AddressRecord {
    /// The hub.
    pub unit: UnitId,
    /// The node.
    pub holder: NodeId,
    /// The revision of the meta state that named this holder.
    pub epoch: u64,
}

// === impl Usage ===

impl Usage {
    pub(crate) fn weight(&self, unit: UnitId) -> usize {
        self.weights.get(&unit).map_or(1, |weight| *weight as usize)
    }
}
