//! Routes requests to partition leaders.

use roost_model::{NodeId, PartitionId};

use crate::hub::Hub;
use crate::replica::group::Role;

// === impl Hub ===

impl Hub {
    /// Returns the known leader, or else a replica that may know it. Returns `None` during an election.
    pub fn route(&self, partition: PartitionId) -> Option<NodeId> {
        let shared = self.shared();
        let meta = shared.meta_state();
        let replicas = meta.replicas(self.id(), partition);
        if let Some(local) = self.partition(partition) {
            let role = *local.role().borrow();
            let stays = replicas.contains(&shared.me);
            match role.leader(shared.me) {
                // A replica that is joining or leaving may have stale leader information.
                Some(leader) if stays || matches!(role, Role::Leader { .. }) => {
                    return Some(leader);
                }
                None if stays && local.inner.group.voters().contains(&shared.me) => return None,
                _ => {}
            }
        }
        // After a move, an old node may briefly remain the leader.
        let others = meta.members(self.id(), partition).into_iter();
        let mut others = others.filter(|node| *node != shared.me && shared.network.is_up(*node));
        let hint = self.local.leader_hint(partition);
        match hint.filter(|hint| others.clone().any(|node| node == *hint)) {
            Some(hint) => Some(hint),
            None => others.next(),
        }
    }

    /// Returns the last known leader.
    pub(crate) fn leader_hint(&self, partition: PartitionId) -> Option<NodeId> {
        let shared = self.shared();
        let local = self.partition(partition);
        let known = local.and_then(|local| local.role().borrow().leader(shared.me));
        known.or_else(|| self.local.leader_hint(partition))
    }

    /// Notes that `asked` does not lead, and the leader that it named, if any.
    pub fn misrouted(&self, partition: PartitionId, asked: NodeId, leader: Option<NodeId>) {
        let shared = self.shared();
        let meta = shared.meta_state();
        let members = meta.members(self.id(), partition);
        let next = leader.or_else(|| after(&members, asked, shared.me));
        if let Some(next) = next {
            self.local.leader_hints.insert(partition, next);
        }
    }
}

/// Returns the replica after `asked` in round-robin order, skipping `me`.
fn after(replicas: &[NodeId], asked: NodeId, me: NodeId) -> Option<NodeId> {
    let at = replicas.iter().position(|node| *node == asked)?;
    let turn = replicas.iter().cycle().skip(at + 1).take(replicas.len());
    turn.copied().find(|node| *node != me)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_asked_in_turn() {
        let replicas = [1, 2, 3].map(NodeId);
        let after = |asked, me| after(&replicas, NodeId(asked), NodeId(me));
        assert_eq!(after(1, 4), Some(NodeId(2)));
        assert_eq!(after(3, 4), Some(NodeId(1)));
        assert_eq!(after(1, 2), Some(NodeId(3)));
        assert_eq!(after(4, 2), None);
    }
}
