//! One timer for the heartbeats and election timeouts of all replicas of a node.
//!
//! All leaders send their heartbeats at once, so that they share flushes. A replica's own election timer runs only while
//! no leader contacts it, and waits longer after the node itself has stalled.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use futures::FutureExt as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::task::unconstrained;

use super::Raft;
use super::types::LogId;

/// The number of heartbeat intervals ("beats") without leader contact after which a replica's election timer resumes.
/// Leaders beat at the same rate, so one missed beat is normal.
const QUIET_BEATS: u8 = 2;
/// The higher limit after a local stall: the leader's requests may still be unread, or its link may have to be dialed
/// again.
const QUIET_BEATS_AFTER_STALL: u8 = 6;

/// Counts down the beats since a replica last accepted a request of its leader.
#[derive(Debug, Clone, Default)]
pub(super) struct Pacemaker(Arc<Countdown>);

#[derive(Debug, Default)]
struct Countdown {
    beats: AtomicU8,
    /// The countdown is extended once per contact, so that a node that stalls constantly still starts elections.
    may_extend: AtomicBool,
}

impl Pacemaker {
    /// Notes an accepted request, which has restarted the replica's election timeout.
    pub(super) fn note_leader_contact(&self) {
        self.0.beats.store(QUIET_BEATS, Ordering::Relaxed);
        self.0.may_extend.store(true, Ordering::Relaxed);
    }

    /// Sends a leader's heartbeat. Enables the election timer if no leader is in contact, and the log has reached
    /// `prior_log_end`. Call it once per heartbeat interval. Never blocks.
    pub(super) fn beat(&self, raft: &Raft, prior_log_end: Option<LogId>, was_late: bool) {
        if was_late {
            self.extend_after_stall();
        }
        let may_campaign =
            !self.count_beat() && raft.data_metrics().borrow_watched().last_log >= prior_log_end;
        // Setting the switch wakes the Raft core.
        if raft.runtime_config().is_elect_enabled() != may_campaign {
            raft.runtime_config().elect(may_campaign);
        }
        if raft.is_leader() {
            // A replica whose queue is full misses this beat, and holds up no other.
            let _ = unconstrained(raft.trigger().heartbeat()).now_or_never();
        }
    }

    fn extend_after_stall(&self) {
        if self.0.may_extend.swap(false, Ordering::Relaxed) {
            self.0
                .beats
                .store(QUIET_BEATS_AFTER_STALL, Ordering::Relaxed);
        }
    }

    /// Counts one beat and returns whether leader contact is still recent.
    fn count_beat(&self) -> bool {
        let decrement = |left: u8| left.checked_sub(1);
        self.0
            .beats
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, decrement)
            .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elections_pause_for_two_beats_after_leader_contact() {
        let pacemaker = Pacemaker::default();
        assert!(
            !pacemaker.count_beat(),
            "a new replica has had no leader contact"
        );
        pacemaker.note_leader_contact();
        assert_eq!(
            [(); 4].map(|()| pacemaker.count_beat()),
            [true, true, false, false]
        );
    }

    #[test]
    fn a_stall_postpones_the_election_once() {
        let pacemaker = Pacemaker::default();
        pacemaker.note_leader_contact();
        let late_beats = (0..100).take_while(|_| {
            pacemaker.extend_after_stall();
            pacemaker.count_beat()
        });
        assert_eq!(late_beats.count(), usize::from(QUIET_BEATS_AFTER_STALL));
    }
}
