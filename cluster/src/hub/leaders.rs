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
            let is_assigned = replicas.contains(&shared.me);
            match role.leader(shared.me) {
                // A replica that is joining or leaving may have stale leader information.
                Some(leader) if is_assigned || matches!(role, Role::Leader { .. }) => {
                    return Some(leader);
                }
                None if is_assigned && local.inner.group.voters().contains(&shared.me) => {
                    return None;
                }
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

    /// Records that `tried` is not the leader. `leader` is the hint from its response, if any.
    pub fn misrouted(&self, partition: PartitionId, tried: NodeId, leader: Option<NodeId>) {
        let shared = self.shared();
        let meta = shared.meta_state();
        let members = meta.members(self.id(), partition);
        let next = leader.or_else(|| next_replica(&members, tried, shared.me));
        if let Some(next) = next {
            self.local.leader_hints.insert(partition, next);
        }
    }
}

/// Returns the replica after `tried` in round-robin order, skipping `me`.
fn next_replica(replicas: &[NodeId], tried: NodeId, me: NodeId) -> Option<NodeId> {
    let at = replicas.iter().position(|node| *node == tried)?;
    let rotation = replicas.iter().cycle().skip(at + 1).take(replicas.len());
    rotation.copied().find(|node| *node != me)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_tried_round_robin() {
        let replicas = [1, 2, 3].map(NodeId);
        let next_replica = |tried, me| next_replica(&replicas, NodeId(tried), NodeId(me));
        assert_eq!(next_replica(1, 4), Some(NodeId(2)));
        assert_eq!(next_replica(3, 4), Some(NodeId(1)));
        assert_eq!(next_replica(1, 2), Some(NodeId(3)));
        assert_eq!(next_replica(4, 2), None);
    }
}
