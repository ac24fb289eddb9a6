//! The meta state for zones and self-healing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_admin::Healing;
use roost_model::NodeId;

use crate::zone::Zone;

const MIN_DELAY: Duration = Duration::from_secs(5);
const MAX_DELAY: Duration = Duration::from_secs(30 * 24 * 3600);

/// The zones of the nodes, and the nodes that placement avoids.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Topology {
    pub(crate) zones: BTreeMap<NodeId, Zone>,
    /// Nodes that have joined a cluster with zones and have not reported their own yet.
    pub(crate) joining: BTreeSet<NodeId>,
    /// Nodes that stayed down for the healing delay, and have not been back for as long.
    pub(crate) evacuated: BTreeSet<NodeId>,
    /// `None` in an upgraded cluster until an operator sets it.
    pub(crate) healing: Option<Healing>,
}

/// A healing delay out of its range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid healing delay of {} s: must be 5 s to 30 days", .0.as_secs_f64())]
pub struct InvalidHealingDelay(Duration);

/// A change of the [`Topology`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum TopologyCommand {
    /// A node reports the zone in its configuration.
    SetZone(NodeId, Option<Zone>),
    /// Turns healing on in a new cluster, unless its operator has already configured it.
    InitializeHealing,
    /// Changes the parts of the setting that are given.
    SetHealing {
        enabled: Option<bool>,
        after_seconds: Option<u64>,
    },
    /// Marks nodes as evacuated, and reassigns the replicas of evacuated nodes that are down.
    Evacuate {
        /// Nodes that have been down for the delay.
        overdue: BTreeSet<NodeId>,
        /// All nodes that are down.
        down: BTreeSet<NodeId>,
        /// Nodes whose disks cannot take further replicas.
        no_room: BTreeSet<NodeId>,
    },
    /// Lets evacuated nodes that are back take their share of replicas again.
    Readmit(BTreeSet<NodeId>),
}

// === impl Topology ===

impl Topology {
    /// Returns an empty topology for a restored or rescued cluster, whose nodes are new.
    pub(crate) fn with_healing(healing: Option<Healing>) -> Topology {
        Topology {
            healing,
            ..Topology::default()
        }
    }

    pub(crate) fn healing(&self) -> Healing {
        self.healing.unwrap_or_default()
    }

    /// Returns whether the node is chosen as a replica or voter only if no other node is available.
    pub(crate) fn avoids(&self, node: NodeId) -> bool {
        self.evacuated.contains(&node) || self.joining.contains(&node)
    }

    /// Returns how many of `others` are in the same zone as `node`, or 0 if it has no zone.
    pub(crate) fn zone_peers(&self, node: NodeId, others: &[NodeId]) -> usize {
        let Some(zone) = self.zones.get(&node) else {
            return 0;
        };
        let shares_zone = |other: &&NodeId| **other != node && self.zones.get(*other) == Some(zone);
        others.iter().filter(shares_zone).count()
    }

    /// Whether the loss of one zone would leave no majority of these nodes.
    pub(crate) fn depends_on_one_zone(&self, nodes: &[NodeId]) -> bool {
        let zone_size = |node: &NodeId| 1 + self.zone_peers(*node, nodes);
        nodes.iter().any(|node| zone_size(node) * 2 >= nodes.len())
    }

    pub(crate) fn forget(&mut self, node: NodeId) {
        self.zones.remove(&node);
        self.joining.remove(&node);
        self.evacuated.remove(&node);
    }
}

/// Checks a value for [`Healing::after_seconds`].
///
/// # Errors
/// Fails if it is below 5 seconds or above 30 days.
pub fn check_healing_delay(delay: Duration) -> Result<(), InvalidHealingDelay> {
    if (MIN_DELAY..=MAX_DELAY).contains(&delay) {
        Ok(())
    } else {
        Err(InvalidHealingDelay(delay))
    }
}
