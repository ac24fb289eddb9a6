//! Slows the writes that a node's storage cannot keep up with, before RocksDB would stop all of them.
//!
//! Past a threshold, the allowed rate falls with the square of the backlog, so it settles at the speed of compaction.
//! A leader waits before it proposes, which delays acknowledgements and leaves the log free for other operations. A
//! follower counts its entries against the same rate, but waits only if its node's leaders cannot make up for them.

use std::time::Duration;

use parking_lot::Mutex;
use roost_engine::Backlog;
use roost_partition::operation::Operation;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout_at};

/// The thresholds. Each is at least twice the backlog at which a compaction starts.
const EVENT_BYTES: f64 = (64 << 20) as f64;
const TABLE_BYTES: f64 = (256 << 20) as f64;
const TABLE_FILES: f64 = 24.0;
/// The rates at a threshold, and the lowest one, in bytes per second.
const MAX_RATE: f64 = (128 << 20) as f64;
const MIN_RATE: f64 = (256 << 10) as f64;
/// The rate at four times a threshold, below which another node should lead.
const HAND_OVER_RATE: f64 = MAX_RATE / 16.0;
/// What an operation counts for besides its own size, because a short patch rewrites a whole twin.
const ROW_BYTES: usize = 4 << 10;
/// How far a follower may be ahead of the rate.
const FOLLOWER_ALLOWANCE: Duration = Duration::from_secs(1);
/// The proposals that are counted while they wait. One that is cancelled is not refunded, so their number is limited.
const MAX_RESERVATIONS: usize = 256;

/// The rate limits of one node.
#[derive(Debug, Default)]
pub(crate) struct Pacer {
    events: Limit,
    tables: Limit,
}

#[derive(Debug)]
struct Limit {
    /// The rate, and the time at which all counted bytes fit it. `None` without a backlog.
    state: Mutex<Option<(f64, Instant)>>,
    lifted: Notify,
    reservations: Semaphore,
}

impl Pacer {
    pub(crate) fn set_backlog(&self, backlog: Backlog) {
        let tables = (backlog.small_bytes as f64 / TABLE_BYTES)
            .max(backlog.small_files as f64 / TABLE_FILES)
            .max(backlog.unflushed_buffers as f64);
        self.tables.set(tables);
        // The index of events is in a small table.
        self.events
            .set(tables.max(backlog.large_bytes as f64 / EVENT_BYTES));
    }

    pub(crate) fn is_active(&self) -> bool {
        self.events.state.lock().is_some()
    }

    /// Returns whether the backlog has grown although writes were slowed, as it does when a compaction hangs.
    pub(crate) fn is_far_behind(&self) -> bool {
        let state = *self.events.state.lock();
        state.is_some_and(|(rate, _)| rate < HAND_OVER_RATE)
    }

    /// Returns the longest time that a proposal would wait now.
    pub(crate) fn delay(&self) -> Duration {
        let due = self.events.charge(0).max(self.tables.charge(0));
        due.map_or(Duration::ZERO, |due| due - Instant::now())
    }

    /// Waits until a leader may propose these operations, and events of `records` bytes.
    pub(crate) async fn admit_proposal(&self, operations: &[Operation], records: usize) {
        for (limit, bytes) in self.costs(operations, records) {
            let _reservation = limit.reservations.acquire().await;
            limit.wait(bytes, Duration::ZERO).await;
        }
    }

    /// Waits until a follower may store these operations.
    pub(crate) async fn admit_replicated(&self, operations: &[Operation]) {
        for (limit, bytes) in self.costs(operations, 0) {
            limit.wait(bytes, FOLLOWER_ALLOWANCE).await;
        }
    }

    /// Returns the bytes that count against each limit. Sessions, revocations and deletions are free.
    fn costs(&self, operations: &[Operation], mut events: usize) -> Vec<(&Limit, usize)> {
        let mut tables = 0;
        for operation in operations {
            match operation {
                Operation::AppendEvents(_) | Operation::ChangeSite(_) => {
                    events += operation.size_hint()
                }
                Operation::UpdateTwin(_)
                | Operation::ReportTwin(_)
                | Operation::EnqueueMessage(_)
                | Operation::PutIdentity(_)
                | Operation::MergeIdentity(_)
                | Operation::RestoreIdentity(_) => tables += operation.size_hint() + ROW_BYTES,
                _ => {}
            }
        }
        let mut costs = vec![(&self.events, events), (&self.tables, tables)];
        costs.retain(|(_, bytes)| *bytes > 0);
        costs
    }
}

impl Default for Limit {
    fn default() -> Self {
        Self {
            state: Mutex::default(),
            lifted: Notify::new(),
            reservations: Semaphore::new(MAX_RESERVATIONS),
        }
    }
}

impl Limit {
    /// Sets the rate for a backlog of `ratio` times its threshold.
    fn set(&self, ratio: f64) {
        let mut state = self.state.lock();
        let due = state.map_or_else(Instant::now, |(_, due)| due);
        *state = (ratio > 1.0).then(|| (MIN_RATE.max(MAX_RATE / ratio.powi(2)), due));
        if state.is_none() {
            self.lifted.notify_waiters();
        }
    }

    /// Counts bytes, and returns the time at which all earlier ones fit the rate.
    fn charge(&self, bytes: usize) -> Option<Instant> {
        let mut state = self.state.lock();
        let (rate, due) = state.as_mut()?;
        let start = Instant::now().max(*due);
        *due = start + Duration::from_secs_f64(bytes as f64 / *rate);
        Some(start)
    }

    async fn wait(&self, bytes: usize, allowance: Duration) {
        let lifted = self.lifted.notified();
        if let Some(start) = self
            .charge(bytes)
            .filter(|start| *start > Instant::now() + allowance)
        {
            let _ = timeout_at(start - allowance, lifted).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use roost_partition::{AppendEvents, DeleteCheckpoint};

    use super::*;

    const MIB: usize = 1 << 20;

    fn behind_by(mebibytes: u64) -> Pacer {
        let pacer = Pacer::default();
        pacer.set_backlog(Backlog {
            large_bytes: mebibytes << 20,
            ..Backlog::default()
        });
        pacer
    }

    async fn seconds_of(work: impl Future<Output = ()>) -> u64 {
        let started = Instant::now();
        work.await;
        started.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn the_rate_of_events_falls_with_their_backlog_and_other_operations_never_wait() {
        for (backlog, seconds) in [(64, 0), (128, 1), (256, 4), (512, 16), (1 << 20, 128)] {
            let pacer = behind_by(backlog);
            assert_eq!(pacer.is_far_behind(), backlog > 256);
            pacer.admit_proposal(&[], 32 * MIB).await;
            let other = [DeleteCheckpoint {
                group: String::new(),
            }
            .into()];
            assert_eq!(seconds_of(pacer.admit_proposal(&other, 0)).await, 0);
            assert_eq!(pacer.tables.charge(MIB), None);
            assert_eq!(pacer.delay().as_secs(), seconds);
            assert_eq!(seconds_of(pacer.admit_proposal(&[], 1)).await, seconds);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_waits_only_beyond_its_allowance() {
        let pacer = behind_by(512);
        let entry = [AppendEvents {
            count: 1,
            records: vec![0; 2 * MIB].into(),
        }
        .into()];
        let five_entries = async {
            for _ in 0..5 {
                pacer.admit_replicated(&entry).await;
            }
        };
        assert_eq!(seconds_of(five_entries).await, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_ends_with_the_backlog() {
        let pacer = behind_by(512);
        pacer.admit_proposal(&[], 100 * MIB).await;
        let (waited, ()) = tokio::join!(seconds_of(pacer.admit_proposal(&[], 1)), async {
            tokio::time::sleep(Duration::from_secs(2)).await;
            pacer.set_backlog(Backlog::default());
        });
        assert_eq!(waited, 2);
    }
}
