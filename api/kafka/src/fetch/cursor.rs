//! What a connection knows about a partition, and what it is waiting for.

use std::time::Duration;

use tokio::time::Instant;

use super::gap::GapDetector;
use super::read::{Bounds, Chunk};
use crate::error::PartitionError;

/// How long bounds stay valid without a long poll.
const BOUNDS_LIFETIME: Duration = Duration::from_millis(250);

/// A result that no response has taken yet, and the offset that it is for.
pub(super) type Ready = Option<(i64, Result<Chunk, PartitionError>)>;

#[derive(Default)]
pub(super) struct Cursor {
    pub(super) bounds: Option<Bounds>,
    pub(super) is_polling: bool,
    pub(super) task: Option<Task>,
    pub(super) ready: Ready,
    pub(super) read_at: Option<Instant>,
    /// The average size of the records of the last read.
    pub(super) record_bytes: Option<usize>,
    pub(super) gap: GapDetector,
}

/// A running task other than a long poll.
#[derive(Clone, Copy)]
pub(super) struct Task {
    /// When responses stop waiting for it.
    pub(super) overdue_at: Instant,
    /// The bytes of the response that it may fill.
    pub(super) reserved: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Get the bounds from a replica.
    Refresh,
    /// Find out whether the offset is out of range, or the replica lags.
    AskLeader,
    Read,
    /// Wait for new events.
    Poll,
}

/// The result of a [`Step`], with the client's offset at its start.
pub(super) enum Outcome {
    Polled(Option<Bounds>),
    Checked(i64, Result<Bounds, PartitionError>),
    Read(i64, Result<Chunk, PartitionError>),
}

impl Task {
    pub(super) fn is_read(&self) -> bool {
        self.reserved > 0
    }
}

impl Cursor {
    /// Returns what to do for a client at `offset`, or `None` to wait.
    pub(super) fn next_step(&self, offset: i64, now: Instant) -> Option<Step> {
        if self.task.is_some() || self.ready.is_some() {
            return None;
        }
        let Some(bounds) = self.bounds else {
            return Some(Step::Refresh);
        };
        if (0..bounds.end).contains(&offset) {
            Some(Step::Read)
        } else if !self.is_polling && bounds.at + BOUNDS_LIFETIME < now {
            Some(Step::Refresh)
        } else if offset != bounds.end {
            Some(Step::AskLeader)
        } else {
            (!self.is_polling).then_some(Step::Poll)
        }
    }

    pub(super) fn complete(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Polled(bounds) => {
                self.is_polling = false;
                self.bounds = bounds;
            }
            Outcome::Checked(offset, result) => {
                self.task = None;
                self.bounds = result.as_ref().ok().copied();
                self.ready = result.err().map(|error| (offset, Err(error)));
            }
            Outcome::Read(offset, result) => {
                self.task = None;
                let chunk = result.as_ref().ok();
                self.bounds = chunk.map(|chunk| chunk.bounds);
                self.record_bytes =
                    chunk.and_then(|chunk| chunk.batches.len().checked_div(chunk.events));
                self.ready = Some((offset, result));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_has_one_long_poll_which_does_not_delay_a_seek() {
        let at = Instant::now();
        let mut cursor = Cursor::default();
        assert_eq!(cursor.next_step(9, at), Some(Step::Refresh));
        cursor.complete(Outcome::Checked(
            9,
            Ok(Bounds {
                begin: 5,
                end: 9,
                at,
            }),
        ));
        assert_eq!(cursor.next_step(9, at), Some(Step::Poll));
        let later = at + 2 * BOUNDS_LIFETIME;
        assert_eq!(cursor.next_step(9, later), Some(Step::Refresh));
        cursor.is_polling = true;
        assert_eq!(cursor.next_step(9, later), None);
        assert_eq!(cursor.next_step(8, later), Some(Step::Read));
        for offset in [-1, 10] {
            assert_eq!(cursor.next_step(offset, later), Some(Step::AskLeader));
        }
    }
}
