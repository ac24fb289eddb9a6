//! Membership changes of a simulated cluster.

use std::collections::BTreeSet;

use roost_model::{Incarnation, NodeId};

use super::World;
use crate::node::SimNode;
use crate::operator;
use crate::plan::NODES;
use crate::random::Random;

/// The maximum number of nodes that join during a run.
const MAX_JOINS: usize = 2;

/// An operator's command about another node, given to one process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IssuedCommand {
    node: NodeId,
    incarnation: Incarnation,
    other: NodeId,
    change: Change,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Join,
    Leave,
    FinishUpgrade,
    Move,
}

impl World {
    /// Whether one more node may join.
    pub(crate) fn may_join(&self) -> bool {
        self.newcomers.len() < MAX_JOINS && self.nodes.len() as u64 == NODES
    }

    /// Returns whether the cluster has a spare node, and no node is being removed yet.
    pub(crate) fn may_leave(&self) -> bool {
        self.nodes.len() as u64 > NODES && self.nodes.keys().all(|node| self.is_staying(*node))
    }

    /// Returns whether a node may lose its data. That is allowed once per run, and only before any node has joined.
    pub(crate) fn may_lose_data(&self) -> bool {
        let mut nodes = self.nodes.values();
        self.newcomers.is_empty() && nodes.all(|node| !node.is_damaged())
    }

    /// Returns whether the node is not scheduled for removal.
    pub(crate) fn is_staying(&self, node: NodeId) -> bool {
        !self.leaving.contains(&node)
    }

    /// Starts a new node and schedules its admission to the cluster.
    ///
    /// # Errors
    /// The new node fails to start.
    pub(crate) fn join(&mut self) -> anyhow::Result<()> {
        let new = NodeId(NODES.max(self.founders.len() as u64) + 1 + self.newcomers.len() as u64);
        self.newcomers.insert(new);
        self.add(new.get())?;
        self.start(new)
    }

    /// Schedules a node for permanent removal, which happens once there are enough other nodes.
    pub(crate) fn leave(&mut self, old: NodeId) {
        self.leaving.insert(old);
        if let Some(node) = self.nodes.get_mut(&old) {
            node.end_service();
        }
    }

    /// Issues pending joins, removals, upgrade commands and moves at every node that is not leaving.
    pub(super) fn issue_commands(&mut self) {
        let mut issued_commands = std::mem::take(&mut self.issued_commands);
        for node in self
            .nodes
            .values()
            .filter(|node| self.is_staying(node.id()))
        {
            let Some(services) = node.services() else {
                continue;
            };
            let incarnation = services.system.cluster().incarnation();
            let mut mark_issued = |other, change| {
                issued_commands.insert(IssuedCommand {
                    node: node.id(),
                    incarnation,
                    other,
                    change,
                })
            };
            if mark_issued(node.id(), Change::FinishUpgrade) {
                operator::finish_upgrade(node, self.history());
            }
            if self.conditions.moves && mark_issued(node.id(), Change::Move) {
                let random = Random::new(self.seed, &format!("moves {} {incarnation}", node.id()));
                operator::keep_moving(node, &self.lan, self.is_moving.clone(), random);
            }
            let others = self.nodes.keys().filter(|other| **other != node.id());
            for other in others.copied() {
                // A node that is scheduled for removal may not have been admitted yet, so it can need both commands.
                if self.newcomers.contains(&other) && mark_issued(other, Change::Join) {
                    operator::join(node, other);
                }
                if !self.is_staying(other) && mark_issued(other, Change::Leave) {
                    operator::leave(node, other);
                }
            }
        }
        self.issued_commands = issued_commands;
    }

    /// Drops the nodes that the cluster has removed, once their processes have ended.
    pub(super) fn drop_removed_nodes(&mut self) {
        let services = self.nodes.values().filter_map(|node| node.services());
        let retired: BTreeSet<NodeId> = services
            .flat_map(|services| {
                let meta = services.system.cluster().meta();
                let retired = meta.borrow().retired.clone();
                retired.into_iter()
            })
            .collect();
        let gone = |node: &SimNode| retired.contains(&node.id()) && !node.is_running();
        let gone: Vec<NodeId> = self
            .nodes
            .values()
            .filter(|node| gone(node))
            .map(SimNode::id)
            .collect();
        for node in gone {
            self.history
                .note(format_args!("n{node} is gone permanently"));
            self.nodes.remove(&node);
            self.ended.remove(&node);
        }
    }
}
