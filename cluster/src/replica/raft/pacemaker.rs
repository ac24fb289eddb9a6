//! One timer for the heartbeats and election timeouts of all replicas of a node.
//!
//! All leaders send their heartbeats at once, so that they share flushes. A replica's own election timer runs only while
//! no leader contacts it, and waits longer while the node itself is short of CPU time, or after it has stalled.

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
/// The limit while this node is overloaded, and has a link to the leader's node. A leader sends one heartbeat at a time,
/// whose round trip waits a dozen times for a CPU. An election would only add to the load.
const QUIET_BEATS_UNDER_LOAD: u8 = 60;

/// Counts down the beats since a replica last accepted a request of its leader.
#[derive(Debug, Clone, Default)]
pub(super) struct Pacemaker(Arc<Countdown>);

#[derive(Debug, Default)]
struct Countdown {
    beats: AtomicU8,
    beats_under_load: AtomicU8,
    /// The countdown is extended once per contact, so that a node that stalls constantly still starts elections.
    may_extend: AtomicBool,
}

impl Pacemaker {
    /// Notes an accepted request, which has restarted the replica's election timeout.
    pub(super) fn note_leader_contact(&self) {
        self.0.beats.store(QUIET_BEATS, Ordering::Relaxed);
        self.0
            .beats_under_load
            .store(QUIET_BEATS_UNDER_LOAD, Ordering::Relaxed);
        self.0.may_extend.store(true, Ordering::Relaxed);
    }

    /// Sends a leader's heartbeat. Enables the election timer if no leader is in contact, and the log has reached
    /// `prior_log_end`. `is_leader_delayed` says whether load may explain its silence. Call it once per heartbeat
    /// interval. Never blocks.
    pub(super) fn beat(
        &self,
        raft: &Raft,
        prior_log_end: Option<LogId>,
        was_late: bool,
        is_leader_delayed: bool,
    ) {
        if was_late {
            self.extend_after_stall();
        }
        let may_campaign = !self.count_beat(is_leader_delayed)
            && raft.data_metrics().borrow_watched().last_log >= prior_log_end;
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
    fn count_beat(&self, is_leader_delayed: bool) -> bool {
        let count = |beats: &AtomicU8| {
            let decrement = |left: u8| left.checked_sub(1);
            beats
                .try_update(Ordering::Relaxed, Ordering::Relaxed, decrement)
                .is_ok()
        };
        let is_recent_under_load = count(&self.0.beats_under_load);
        count(&self.0.beats) || (is_leader_delayed && is_recent_under_load)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elections_pause_for_two_beats_after_leader_contact() {
        let pacemaker = Pacemaker::default();
        assert!(
            !pacemaker.count_beat(false),
            "a new replica has had no leader contact"
        );
        pacemaker.note_leader_contact();
        assert_eq!(
            [(); 4].map(|()| pacemaker.count_beat(false)),
            [true, true, false, false]
        );
    }

    #[test]
    fn a_stall_postpones_the_election_once() {
        let pacemaker = Pacemaker::default();
        pacemaker.note_leader_contact();
        let late_beats = (0..100).take_while(|_| {
            pacemaker.extend_after_stall();
            pacemaker.count_beat(false)
        });
        assert_eq!(late_beats.count(), usize::from(QUIET_BEATS_AFTER_STALL));
    }

    #[test]
    fn load_postpones_the_election_for_a_limited_time() {
        let pacemaker = Pacemaker::default();
        assert!(
            !pacemaker.count_beat(true),
            "there is no leader to wait for"
        );
        pacemaker.note_leader_contact();
        assert!((0..10).all(|_| pacemaker.count_beat(true)));
        assert!(
            !pacemaker.count_beat(false),
            "the link is down, or the load has ended"
        );
        let further = (0..100).take_while(|_| pacemaker.count_beat(true));
        assert_eq!(11 + further.count(), usize::from(QUIET_BEATS_UNDER_LOAD));
    }
}
