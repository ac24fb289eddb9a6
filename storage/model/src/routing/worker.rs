//! The replicated offset and health of a route worker, which serves one endpoint in one partition.

use std::collections::VecDeque;
use std::time::Duration;

use bincode::{Decode, Encode};
use serde::Serialize;

use crate::codec::Extension;
use crate::limits::{MAX_FAILURE_REASON_CHARS, MAX_SET_ASIDE};
use crate::sequence::SequenceNumber;
use crate::time::Timestamp;

/// An endpoint is dead after failing for this long, and degraded for this long after dead-lettering or losing a
/// message.
const HEALTH_WINDOW: Duration = Duration::from_secs(3600);

/// Identifies an endpoint's route workers. The same in all partitions of a hub, and never reused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct RouteWorkerId(pub u64);

/// The starting point of an endpoint's route workers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RouteWorkerStart {
    pub id: RouteWorkerId,
    /// Delivery starts with the first event enqueued at or after this time.
    pub from: Timestamp,
}

/// The replicated state of a route worker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RouteWorkerRecord {
    /// The next event to process. Earlier ones were delivered, dead-lettered, lost or not selected.
    pub next: SequenceNumber,
    /// The time until which open alarms were sent by the endpoint's [schedule](super::Schedule). Since level 11.
    pub reminded_until: Extension<Timestamp>,
    /// The range of events in the file that is being finalized, if there is one.
    pub seal: Option<Seal>,
    pub last_attempt_at: Timestamp,
    pub last_success_at: Timestamp,
    /// The time of the first failure since the last success.
    pub failing_since: Option<Timestamp>,
    pub last_failure: Option<(Timestamp, Failure)>,
    /// The most recent dead letters, oldest first.
    pub set_aside: VecDeque<SetAside>,
    /// The number of dead letters, including those whose events have expired.
    pub set_aside_count: u64,
    /// The number of events that were deleted, or given up as damaged, before the worker read them.
    pub lost_count: u64,
    pub last_lost_at: Timestamp,
}

/// The range of events in a file. Committed before the file becomes visible, so that every writer, even a stale one,
/// produces the same name and events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Seal {
    pub first: SequenceNumber,
    pub first_enqueued_at: Timestamp,
    /// The first event of the next file.
    pub end: SequenceNumber,
}

/// A dead letter: a message that its endpoint can never accept. It stays in the stream.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetAside {
    pub sequence: SequenceNumber,
    pub at: Timestamp,
    pub reason: String,
}

/// A delivery failure that the route worker retries.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[error("{reason}")]
pub struct Failure {
    pub kind: FailureKind,
    /// The error message, with secrets masked.
    pub reason: String,
    /// The backoff that the endpoint requested.
    pub retry_after: Option<Duration>,
}

/// IoT Hub's `lastKnownError`. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Encode, Decode)]
pub enum FailureKind {
    Transient,
    Timeout,
    Unauthorized,
    NotFound,
    Throttled,
    InternalError,
}

/// IoT Hub's `healthStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// Nothing was tried yet.
    Unknown,
    Healthy,
    /// Some workers are failing, or a message was dead-lettered or lost within the last hour.
    Degraded,
    /// No worker has succeeded since the first one began to fail.
    Unhealthy,
    /// Unhealthy for an hour.
    Dead,
}

impl RouteWorkerRecord {
    /// Returns a key that orders one worker's records by progress.
    pub fn progress(&self) -> (SequenceNumber, bool) {
        (self.next, self.seal.is_some())
    }

    pub fn note_success(&mut self, now: Timestamp) {
        self.last_attempt_at = now;
        self.last_success_at = now;
        self.failing_since = None;
    }

    pub fn note_failure(&mut self, mut failure: Failure, now: Timestamp) {
        failure.reason = to_one_line(&failure.reason);
        self.last_attempt_at = now;
        self.failing_since.get_or_insert(now);
        self.last_failure = Some((now, failure));
    }

    pub fn note_set_aside(&mut self, sequence: SequenceNumber, reason: &str, at: Timestamp) {
        if self
            .set_aside
            .iter()
            .any(|known| known.sequence == sequence)
        {
            return;
        }
        if self.set_aside.len() == MAX_SET_ASIDE {
            self.set_aside.pop_front();
        }
        let reason = to_one_line(reason);
        self.set_aside.push_back(SetAside {
            sequence,
            at,
            reason,
        });
        self.set_aside_count += 1;
    }

    pub fn note_lost(&mut self, count: u64, now: Timestamp) {
        if count > 0 {
            self.last_lost_at = now;
        }
        self.lost_count += count;
    }

    /// Advances to `begin` if retention has deleted unread events, counting them as lost.
    pub fn skip_to(&mut self, begin: SequenceNumber, now: Timestamp) {
        let lost = begin.get().saturating_sub(self.next.get());
        self.skip_events(begin, lost, now);
    }

    /// Like [`Self::skip_to`], where only `lost` of the numbers before `begin` were events.
    pub fn skip_events(&mut self, begin: SequenceNumber, lost: u64, now: Timestamp) {
        if self.next < begin {
            self.next = begin;
            self.note_lost(lost, now);
            // The file for the range in `seal` may already exist in full; a partial one must not overwrite it.
            self.seal = None;
        }
    }
}

impl Failure {
    pub fn new(kind: FailureKind, reason: impl AsRef<str>) -> Self {
        Self {
            kind,
            reason: reason.as_ref().to_owned(),
            retry_after: None,
        }
    }
}

impl Health {
    /// Derives an endpoint's health from the records of its route workers.
    pub fn of(workers: &[&RouteWorkerRecord], now: Timestamp) -> Self {
        let tried = workers
            .iter()
            .filter(|worker| !worker.last_attempt_at.is_never());
        let first_failure = workers
            .iter()
            .filter_map(|worker| worker.failing_since)
            .min();
        let last_success = workers.iter().map(|worker| worker.last_success_at).max();
        let is_recent = |at: Timestamp| !at.is_never() && now.since(at) < HEALTH_WINDOW;
        let has_skipped = |worker: &&RouteWorkerRecord| {
            is_recent(worker.last_lost_at)
                || worker
                    .set_aside
                    .back()
                    .is_some_and(|letter| is_recent(letter.at))
        };
        match first_failure {
            Some(since) if last_success > Some(since) => Self::Degraded,
            Some(since) if is_recent(since) => Self::Unhealthy,
            Some(_) => Self::Dead,
            None if workers.iter().any(has_skipped) => Self::Degraded,
            None if tried.count() == 0 => Self::Unknown,
            None => Self::Healthy,
        }
    }
}

/// Collapses whitespace and truncates `reason` to one short line.
pub(super) fn to_one_line(reason: &str) -> String {
    let words: Vec<_> = reason.split_whitespace().collect();
    words
        .join(" ")
        .chars()
        .take(MAX_FAILURE_REASON_CHARS)
        .collect()
}
