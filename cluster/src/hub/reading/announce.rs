//! Tells leaders which of this node's followers serve event readers, so that the leaders replicate to them without
//! delay.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::join_all;
use roost_model::NodeId;
use tokio::time::{Instant, sleep_until};

use crate::replica::group::{Group, Role};
use crate::replica::raft::deferral::READER_TIMEOUT;
use crate::shared::Shared;

/// Periodically requests the read index for each replica that was read since the last round. The leader takes that
/// request as the announcement. Never returns.
pub(crate) async fn announce_readers(shared: Arc<Shared>) {
    loop {
        let deadline = Instant::now() + READER_TIMEOUT / 3;
        let replicas = shared.partitions();
        let mut by_leader: BTreeMap<NodeId, Vec<&Group>> = BTreeMap::new();
        for replica in &replicas {
            let group = &replica.inner.group;
            if replica.inner.was_read.swap(false, Ordering::Relaxed)
                && let Role::Follower {
                    leader: Some(leader),
                } = *group.role.borrow()
            {
                by_leader.entry(leader).or_default().push(group);
            }
        }
        let calls = by_leader
            .into_iter()
            .map(|(leader, groups)| shared.catch_up(leader, groups, deadline));
        // A failed call only delays readers, and the next round repeats it.
        let _ = tokio::time::timeout_at(deadline, join_all(calls)).await;
        drop(replicas);
        sleep_until(deadline).await;
    }
}
