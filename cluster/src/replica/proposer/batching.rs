//! Decides when queued writes become a log entry.
//!
//! An entry costs far more than a write in it. Clients that were just acknowledged usually write again, so the next
//! entry waits briefly for as many writes as were recently outstanding at once. A lone writer never waits.

use std::collections::VecDeque;
use std::time::Duration;

use roost_model::experiment;
use roost_partition::Command;
use tokio::time::Instant;

use super::{Item, Proposed};

/// Entries proposed and not yet applied, per partition.
const MAX_IN_FLIGHT: usize = 4;
/// A slower commit indicates overload. Only one entry is then in flight, because more would shrink the batches.
const SLOW_COMMIT: Duration = Duration::from_millis(30);
/// An entry of this size does not wait for more writes.
const ENOUGH_BYTES: usize = 64 << 10;
/// After this long without a commit, earlier concurrency no longer predicts further writes.
const IDLE_TIME: Duration = Duration::from_millis(20);

/// The batching state of one partition.
#[derive(Debug, Default)]
pub(super) struct Batching {
    queued: Option<Queued>,
    entries_in_flight: usize,
    writes_in_flight: usize,
    /// The number of outstanding writes at each recent commit, newest first.
    concurrency: VecDeque<usize>,
    last_commit: Option<Instant>,
    /// How long the last entry took from proposal to apply.
    commit_time: Duration,
}

/// The writes that are not in an entry yet.
#[derive(Debug, Clone, Copy)]
struct Queued {
    since: Instant,
    writes: usize,
    bytes: usize,
}

impl Batching {
    /// Records writes that wait for the next entry.
    pub(super) fn note_queued(&mut self, writes: usize, bytes: usize, now: Instant) {
        if self.entries_in_flight == 0 && self.last_commit.is_some_and(|at| now > at + IDLE_TIME) {
            self.concurrency.clear();
        }
        let queued = self.queued.get_or_insert(Queued {
            since: now,
            writes: 0,
            bytes: 0,
        });
        queued.writes += writes;
        queued.bytes += bytes;
    }

    /// Records a proposed entry. The caller proposes all queued writes together, in one or more entries.
    pub(super) fn note_proposed(&mut self, writes: usize) {
        self.queued = None;
        self.entries_in_flight += 1;
        self.writes_in_flight += writes;
    }

    /// Records an entry that was applied or has failed.
    pub(super) fn note_finished(&mut self, writes: usize, elapsed: Duration, now: Instant) {
        let queued = self.queued.map_or(0, |queued| queued.writes);
        self.concurrency
            .truncate(experiment!("MEMORY", 3) as usize - 1);
        self.concurrency.push_front(self.writes_in_flight + queued);
        self.entries_in_flight -= 1;
        self.writes_in_flight -= writes;
        self.last_commit = Some(now);
        self.commit_time = elapsed;
    }

    /// Returns whether another entry may be in flight.
    pub(super) fn has_capacity(&self) -> bool {
        let limit = if self.commit_time > SLOW_COMMIT {
            1
        } else {
            experiment!("FLIGHT", MAX_IN_FLIGHT as u64) as usize
        };
        self.entries_in_flight < limit
    }

    /// Returns when to propose the queued writes, or `None` if there are none or an entry must finish first.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let queued = self.queued.filter(|_| self.has_capacity())?;
        let expected = self.concurrency.iter().copied().max().unwrap_or(0);
        let expected = (expected * experiment!("PCT", 75) as usize).div_ceil(100);
        if queued.writes >= expected.min(experiment!("ENOUGH", 128) as usize)
            || expected < experiment!("MINEXP", 0) as usize
            || queued.bytes >= ENOUGH_BYTES
        {
            return Some(queued.since);
        }
        let delay = self.commit_time * experiment!("WAITPCT", 100) as u32 / 100;
        Some(queued.since + delay.min(Duration::from_millis(experiment!("WAITMS", 5))))
    }
}

/// Returns how much longer `items` may wait to share another write's entry. No device waits for a detach.
pub(super) fn detach_delay(items: &[Item]) -> Duration {
    /// The smallest window of detaches at an edge, which waiting must not throttle.
    const ENOUGH_DETACHES: usize = 16;
    let is_detach = |item: &Item| matches!(item.work, Proposed::Command(Command::Detach(_), _));
    if items.len() < ENOUGH_DETACHES && items.iter().all(is_detach) {
        Duration::from_millis(experiment!("DETACH_MS", 10))
    } else {
        Duration::ZERO
    }
}
