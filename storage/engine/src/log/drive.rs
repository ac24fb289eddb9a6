//! A log without a writer thread: the simulation decides when and whether the disk works.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::flusher::{Flusher, Step};

/// Writes a log batch by batch on the caller's thread, so that a simulator can delay or drop writes.
pub struct LogDrive {
    flusher: Arc<Flusher>,
}

// === impl LogDrive ===

impl LogDrive {
    pub(super) fn new(flusher: Arc<Flusher>) -> LogDrive {
        LogDrive { flusher }
    }

    /// Returns whether the write queue is empty.
    pub fn is_idle(&self) -> bool {
        self.flusher.queue.is_empty()
    }

    /// Writes one batch of queued changes and runs their completions.
    pub fn step(&self) -> Step {
        self.flusher.step()
    }

    /// The number of fsyncs since the log was opened, including those that blocking calls performed outside
    /// of a step.
    pub fn syncs(&self) -> u64 {
        self.flusher.syncs.load(Ordering::Acquire)
    }

    /// Simulates a failed fsync: writes one batch of queued changes, and fails their completions. The batch may or may
    /// not survive a restart. The log accepts no further changes.
    pub fn refuse(&self, reason: &str) {
        self.flusher.refuse(reason);
    }

    /// Discards the queued changes and closes the queue, simulating a crash.
    pub fn abandon(&self) {
        self.flusher.queue.abandon();
    }
}

impl std::fmt::Debug for LogDrive {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogDrive").finish_non_exhaustive()
    }
}
