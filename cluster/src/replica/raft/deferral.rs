//! Tracks which followers of a busy partition can be updated in batches.
//!
//! A follower without readers need not learn of each commit at once. One such follower, the standby, need not receive
//! each entry at once either, as long as the others form a majority. This affects only timing: Raft still commits an
//! entry when a majority has synced it.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::NodeId;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// How long a follower receives updates without delay after it has asked for a read index.
pub(crate) const READER_TIMEOUT: Duration = Duration::from_secs(3);
/// The standby is also updated after this many entries, so that it stays close enough to be made leader.
pub(super) const STANDBY_BATCH_ENTRIES: u64 = 32;
/// The standby is chosen again after this time, so that it stays the slower follower.
const STANDBY_PERIOD: Duration = Duration::from_millis(500);

/// The leader's view of its followers, shared by their append streams.
#[derive(Debug, Default)]
pub(crate) struct Deferral {
    state: Mutex<State>,
    reader_added: Notify,
    batch_filled: Notify,
}

#[derive(Debug, Default)]
struct State {
    last_reads: BTreeMap<NodeId, Instant>,
    /// The highest acknowledged index, and the follower that acknowledged it first.
    first_ack: Option<(u64, NodeId)>,
    standby: Option<NodeId>,
    period_end: Option<Instant>,
    purge_index: u64,
}

impl Deferral {
    /// Records that `follower` serves reads, and releases its deferred requests.
    pub(crate) fn note_reader(&self, follower: NodeId) {
        if self.state.lock().note_reader(follower, Instant::now()) {
            self.reader_added.notify_waiters();
        }
    }

    /// Records an acknowledgement. Once the standby period has ended, a follower that acknowledges an index later than
    /// another one becomes the standby.
    pub(super) fn note_ack(&self, follower: NodeId, index: u64) {
        let now = Instant::now();
        let mut state = self.state.lock();
        let Some((highest, first)) = state.first_ack.filter(|(highest, _)| *highest >= index)
        else {
            let previous = state
                .first_ack
                .replace((index, follower))
                .map_or(0, |(index, _)| index);
            if index / STANDBY_BATCH_ENTRIES > previous / STANDBY_BATCH_ENTRIES {
                self.batch_filled.notify_waiters();
            }
            return;
        };
        let is_later_ack = index == highest && follower != first;
        if is_later_ack && state.period_end <= Some(now) && !state.has_readers(follower, now) {
            state.standby = Some(follower);
            state.period_end = Some(now + STANDBY_PERIOD);
        }
    }

    /// Records that the log is to be purged up to `index`.
    pub(crate) fn note_purge(&self, index: u64) {
        self.state.lock().purge_index = index;
    }

    /// Returns whether a follower that has acknowledged `index` needs entries that are to be purged.
    pub(super) fn blocks_purge(&self, index: u64) -> bool {
        index < self.state.lock().purge_index
    }

    /// Sends entries to all followers at once for a period, because a commit has waited for the standby.
    pub(super) fn suspend_standby(&self) {
        let mut state = self.state.lock();
        state.standby = None;
        state.period_end = Some(Instant::now() + STANDBY_PERIOD);
    }

    pub(super) fn is_standby(&self, follower: NodeId) -> bool {
        let state = self.state.lock();
        state.standby == Some(follower) && Some(Instant::now()) < state.period_end
    }

    pub(super) fn has_readers(&self, follower: NodeId) -> bool {
        self.state.lock().has_readers(follower, Instant::now())
    }

    /// Waits until the acknowledged index passes a multiple of [`STANDBY_BATCH_ENTRIES`].
    pub(super) async fn batch_filled(&self) {
        self.batch_filled.notified().await;
    }

    /// Waits until `deadline`, or until `follower` has readers.
    pub(super) async fn wait(&self, follower: NodeId, deadline: Instant) {
        loop {
            let added = self.reader_added.notified();
            if self.has_readers(follower) || timeout_at(deadline, added).await.is_err() {
                return;
            }
        }
    }
}

impl State {
    /// Returns whether the follower had no readers before.
    fn note_reader(&mut self, follower: NodeId, now: Instant) -> bool {
        let is_new = !self.has_readers(follower, now);
        self.last_reads.insert(follower, now);
        is_new
    }

    fn has_readers(&self, follower: NodeId, now: Instant) -> bool {
        self.last_reads
            .get(&follower)
            .is_some_and(|at| now < *at + READER_TIMEOUT)
    }
}
