//! One timer for the heartbeats and election timeouts of all replicas of a node.
//!
//! openraft wakes each group five times per heartbeat, each at moments of its own, which is most of what an idle
//! group costs. Here a replica's own ticks run only while it may have to start an election, and all leaders send
//! their heartbeats at once, so that they share flushes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use futures::FutureExt as _;
use tokio::task::unconstrained;

use super::Raft;

/// Beats without a request of its leader after which a replica watches its election timeout again. Leaders beat at
/// the same rate, so one silent beat is normal.
const QUIET_BEATS: u8 = 2;

/// Counts down the beats since a replica last accepted a request of its leader.
#[derive(Debug, Clone, Default)]
pub(super) struct Pacemaker(Arc<AtomicU8>);

impl Pacemaker {
    /// Notes an accepted request, which has restarted the replica's election timeout.
    pub(super) fn note_leader_contact(&self) {
        self.0.store(QUIET_BEATS, Ordering::Relaxed);
    }

    /// To be called once per heartbeat interval. Never waits.
    pub(super) fn beat(&self, raft: &Raft) {
        let (leads, hears_leader) = (raft.is_leader(), self.count_beat());
        raft.runtime_config().tick(!leads && !hears_leader);
        if leads {
            // A replica whose queue is full misses this beat, and holds up no other.
            let _ = unconstrained(raft.trigger().heartbeat()).now_or_never();
        }
    }

    /// Whether the leader was heard within the last [`QUIET_BEATS`].
    fn count_beat(&self) -> bool {
        let one_less = |left: u8| left.checked_sub(1);
        self.0
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_less)
            .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_rests_only_for_two_beats_after_its_leader_was_heard() {
        let pacemaker = Pacemaker::default();
        assert!(!pacemaker.count_beat(), "a new replica has heard no leader");
        pacemaker.note_leader_contact();
        assert_eq!(
            [(); 4].map(|()| pacemaker.count_beat()),
            [true, true, false, false]
        );
    }
}
