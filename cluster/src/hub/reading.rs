//! Selects replicas for event reads.
//!
//! Applied entries are committed and immutable, so any replica can serve them. An isolated or lagging replica would
//! stall its readers, so others are preferred.

use openraft::async_runtime::watch::WatchReceiver as _;
use roost_model::{NodeId, PartitionId};
use tokio::time::Instant;

use crate::hub::Hub;
use crate::replica::group::Role;
use crate::replica::health::{LeaderContact, Progress};
use crate::replica::partition::PartitionHandle;
use crate::shared::Shared;

pub(crate) mod announce;
pub(crate) mod barrier;

/// The condition that a replica must meet to serve reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fitness {
    /// The replica is connected to its leader and does not lag.
    InTouch,
    /// The replica has lost no data, but may lag. This is the fallback when no replica is connected to a leader, as
    /// during an election.
    Whole,
}

// === impl Hub ===

impl Hub {
    /// Returns the local replica if it may serve reads. Stopped, unassigned and non-voting replicas never may.
    pub fn reading_replica(
        &self,
        partition: PartitionId,
        fitness: Fitness,
    ) -> Option<PartitionHandle> {
        let shared = self.shared();
        let local = self.partition(partition)?;
        let meta = shared.meta_state();
        let is_member = meta.members(self.id(), partition).contains(&shared.me);
        if !is_member || !local.inner.group.voters().contains(&shared.me) {
            return None;
        }
        local.inner.group.may_serve().then_some(())?;
        let progress = progress(shared, &local)?;
        let is_current = local.inner.health.is_fresh(progress, Instant::now());
        (is_current || fitness == Fitness::Whole).then_some(local)
    }

    /// Returns the reachable remote replicas in the order to try: followers, rotated per node, and then the leader.
    pub fn other_replicas(&self, partition: PartitionId) -> Vec<NodeId> {
        let shared = self.shared();
        let meta = shared.meta_state();
        let replicas = meta.members(self.id(), partition).into_iter();
        let others = replicas.filter(|node| *node != shared.me && shared.network.is_up(*node));
        let rotation = shared.me.get() as usize + usize::from(partition.get());
        order_for_reads(others.collect(), self.leader_hint(partition), rotation)
    }
}

fn order_for_reads(
    mut replicas: Vec<NodeId>,
    leader: Option<NodeId>,
    rotation: usize,
) -> Vec<NodeId> {
    let total = replicas.len();
    replicas.retain(|node| Some(*node) != leader);
    let followers = replicas.len();
    if followers > 0 {
        replicas.rotate_left(rotation % followers);
    }
    if followers < total {
        replicas.extend(leader);
    }
    replicas
}

/// Returns the replica's progress, or `None` if it has stopped.
fn progress(shared: &Shared, replica: &PartitionHandle) -> Option<Progress> {
    let group = &replica.inner.group;
    let metrics = group.raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.running_state.as_ref().ok()?;
    let role = *group.role.borrow();
    let contact = match role {
        Role::Leader { .. } => LeaderContact::IsLeader,
        Role::Follower {
            leader: Some(leader),
        } if shared.network.is_up(leader) => LeaderContact::Connected,
        Role::Follower { .. } => LeaderContact::None,
    };
    Some(Progress {
        contact,
        committed: metrics.cluster_committed.map_or(0, |at| at.index),
        applied: metrics.last_applied.map_or(0, |at| at.index),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_are_rotated_and_the_leader_comes_last() {
        let replicas = || [1, 2, 3].map(NodeId).to_vec();
        let order = |leader: Option<u64>, rotation| {
            let order = order_for_reads(replicas(), leader.map(NodeId), rotation);
            order.into_iter().map(NodeId::get).collect::<Vec<_>>()
        };
        assert_eq!(order(Some(1), 0), [2, 3, 1]);
        assert_eq!(order(Some(1), 1), [3, 2, 1]);
        assert_eq!(order(None, 5), [3, 1, 2]);
        assert_eq!(order(Some(9), 0), [1, 2, 3], "the leader is not listed");
        assert_eq!(
            order_for_reads(vec![NodeId(4)], Some(NodeId(4)), 3),
            [NodeId(4)]
        );
    }
}
