//! Tracks the progress of an import.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;

/// The progress of an import.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ImportProgress {
    /// All lines up to this one are processed. An interrupted import can resume after it.
    pub line: u64,
    /// Operations that succeeded.
    pub succeeded: u64,
    /// Operations that failed.
    pub failed: u64,
}

#[derive(Debug, Default)]
pub(super) struct Tracker {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The last line received.
    last: u64,
    /// The pending line numbers of each partition, oldest first.
    pending: BTreeMap<usize, VecDeque<u64>>,
    succeeded: u64,
    failed: u64,
    is_revoked: bool,
}

impl Tracker {
    pub(super) fn revoke(&self) {
        self.state.lock().is_revoked = true;
    }

    pub(super) fn is_revoked(&self) -> bool {
        self.state.lock().is_revoked
    }

    pub(super) fn record_queued(&self, partition_index: usize, line: u64) {
        let mut state = self.state.lock();
        state.last = line;
        state
            .pending
            .entry(partition_index)
            .or_default()
            .push_back(line);
    }

    /// Records an empty or invalid line, which is never queued.
    pub(super) fn record_skipped(&self, line: u64, failed: u64) {
        let mut state = self.state.lock();
        state.last = line;
        state.failed += failed;
    }

    /// Marks the oldest `count` lines of a partition as processed.
    pub(super) fn record_finished(&self, partition_index: usize, count: usize, failed: usize) {
        let mut state = self.state.lock();
        if let Some(lines) = state.pending.get_mut(&partition_index) {
            lines.drain(..count.min(lines.len()));
        }
        state.failed += failed as u64;
        state.succeeded += (count - failed.min(count)) as u64;
    }

    pub(super) fn progress(&self) -> ImportProgress {
        let state = self.state.lock();
        let oldest = state.pending.values().filter_map(VecDeque::front).min();
        ImportProgress {
            line: oldest.map_or(state.last, |line| line.saturating_sub(1)),
            succeeded: state.succeeded,
            failed: state.failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_advances_past_a_line_only_when_all_earlier_lines_are_done() {
        let tracker = Tracker::default();
        for (partition_index, line) in [(0, 1), (1, 2), (0, 3), (1, 4)] {
            tracker.record_queued(partition_index, line);
        }
        assert_eq!(tracker.progress().line, 0);
        tracker.record_finished(1, 2, 1);
        assert_eq!(tracker.progress().line, 0);
        tracker.record_finished(0, 1, 0);
        let progress = tracker.progress();
        assert_eq!(
            (progress.line, progress.succeeded, progress.failed),
            (2, 2, 1)
        );
        tracker.record_finished(0, 1, 0);
        tracker.record_skipped(5, 0);
        assert_eq!(tracker.progress().line, 5);
    }
}
