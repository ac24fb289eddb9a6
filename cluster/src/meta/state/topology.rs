//! The rules for zones and self-healing, and the choice of the meta group's voters.

use std::collections::BTreeSet;

use roost_admin::Healing;
use roost_model::NodeId;

use super::MetaState;
use crate::meta::outcome::{MetaOutcome, MetaRejection};
use crate::meta::placement::Outage;
use crate::meta::records::MovePhase;
use crate::meta::topology::TopologyCommand;
use crate::zone::Zone;

/// Maximum voters in the meta group. Other nodes are learners.
const MAX_META_VOTERS: usize = 5;
/// The smallest voter count that tolerates one failure.
const MIN_META_VOTERS: usize = 3;

/// A node's suitability as a voter. Fields are compared in order, and the lowest rank wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct VoterRank {
    is_follower: bool,
    is_avoided: bool,
    voters_in_zone: usize,
    is_new: bool,
    node: NodeId,
}

impl MetaState {
    pub(super) fn change_topology(
        &mut self,
        change: TopologyCommand,
    ) -> Result<MetaOutcome, MetaRejection> {
        match change {
            TopologyCommand::SetZone(node, zone) => self.set_zone(node, zone)?,
            TopologyCommand::InitializeHealing => {
                self.topology.healing.get_or_insert(Healing::ON);
                return Ok(MetaOutcome::Done);
            }
            TopologyCommand::SetHealing {
                enabled,
                after_seconds,
            } => {
                let healing = self.topology.healing.get_or_insert_default();
                healing.enabled = enabled.unwrap_or(healing.enabled);
                healing.after_seconds = after_seconds.unwrap_or(healing.after_seconds);
            }
            TopologyCommand::Evacuate {
                overdue,
                down,
                no_room,
            } => self.evacuate(&overdue, &down, &no_room)?,
            TopologyCommand::Readmit(nodes) => {
                if !self.topology.evacuated.is_disjoint(&nodes) {
                    self.topology.evacuated.retain(|node| !nodes.contains(node));
                    self.place();
                }
            }
        }
        Ok(self.next_revision())
    }

    /// Sets a node's zone. Nodes report their zones one by one during a rolling restart, so replicas move only once
    /// every node has one.
    fn set_zone(&mut self, node: NodeId, zone: Option<Zone>) -> Result<(), MetaRejection> {
        if !self.nodes.contains_key(&node) {
            return Err(MetaRejection::UnknownNode(node));
        }
        let has_joined = self.topology.joining.remove(&node);
        let has_changed = self.topology.zones.get(&node) != zone.as_ref();
        match zone {
            Some(zone) => self.topology.zones.insert(node, zone),
            None => self.topology.zones.remove(&node),
        };
        if has_joined || (has_changed && self.nodes_without_zone().is_empty()) {
            self.place();
        }
        Ok(())
    }

    /// The nodes that placement uses and that have no zone.
    pub(crate) fn nodes_without_zone(&self) -> Vec<NodeId> {
        let topology = &self.topology;
        let lacks_zone =
            |node: &NodeId| !topology.zones.contains_key(node) && !topology.avoids(*node);
        self.nodes.keys().copied().filter(lacks_zone).collect()
    }

    /// Marks the `overdue` nodes as evacuated and reassigns their replicas. Does not rebalance, to limit copying.
    fn evacuate(
        &mut self,
        overdue: &BTreeSet<NodeId>,
        down: &BTreeSet<NodeId>,
        no_room: &BTreeSet<NodeId>,
    ) -> Result<(), MetaRejection> {
        if !self.topology.healing().enabled {
            return Err(MetaRejection::PreconditionFailed);
        }
        let known = overdue.iter().filter(|node| self.nodes.contains_key(node));
        self.topology.evacuated.extend(known);
        let mut load = self.load_without(None);
        let anywhere = BTreeSet::new();
        let outage = Outage { down, no_room };
        for (id, hub) in &mut self.hubs {
            let home = self.homes.get(id).unwrap_or(&anywhere);
            let weight = self.usage.weight(*id);
            load.heal(&mut hub.placement, home, outage, weight);
            if let Some(moving) = &mut self.moving
                && (moving.hub, moving.phase) == (*id, MovePhase::Copying)
            {
                let before = moving.learners.clone();
                let mut future = load.clone();
                future.add(&before, weight);
                future.heal(&mut moving.learners, &moving.to, outage, weight);
                if moving.learners != before {
                    // Invalidate pending `EndPhase` commands, which are based on the old learners.
                    moving.id = self.revision + 1;
                }
            }
        }
        Ok(())
    }

    /// Selects the meta group's voters: the leader, then nodes in the zones with the fewest voters, preferring current
    /// voters. Uses three of four nodes, since a fourth voter adds no fault tolerance.
    pub(crate) fn meta_voters(&self, leader: NodeId, current: &[NodeId]) -> Vec<NodeId> {
        let topology = &self.topology;
        let count = match self.nodes.len().min(MAX_META_VOTERS) {
            4 => MIN_META_VOTERS,
            count => count,
        };
        let mut voters = Vec::new();
        while voters.len() < count {
            let others = self.nodes.keys().filter(|node| !voters.contains(*node));
            let next = others.copied().min_by_key(|node| VoterRank {
                is_follower: *node != leader,
                is_avoided: topology.avoids(*node),
                voters_in_zone: topology.zone_peers(*node, &voters),
                is_new: !current.contains(node),
                node: *node,
            });
            voters.extend(next);
        }
        let fewest = &voters[..count.min(MIN_META_VOTERS)];
        if topology.depends_on_one_zone(&voters) && !topology.depends_on_one_zone(fewest) {
            fewest.to_vec()
        } else {
            voters
        }
    }
}
