//! The state of a group that changes with every heartbeat, and is therefore not stored.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A group's timers. One that is missing starts when it is first read.
#[derive(Debug, Clone, Default)]
pub struct Timers {
    now: Duration,
    /// The time of each member's last request.
    sessions: BTreeMap<String, Duration>,
    /// When each `consumer` member was asked to release partitions.
    revocations: BTreeMap<String, Duration>,
    /// When the current phase of a `classic` group began.
    phase_start: Duration,
    /// The `classic` members that have joined the next generation.
    pub(crate) joined: BTreeSet<String>,
}

impl Timers {
    pub fn advance(&mut self, elapsed: Duration) {
        self.now += elapsed;
    }

    pub(crate) fn renew_session(&mut self, member: &str) {
        self.sessions.insert(member.to_owned(), self.now);
    }

    pub(crate) fn idle_time(&mut self, member: &str) -> Duration {
        elapsed(&mut self.sessions, member, self.now)
    }

    pub(crate) fn start_revocation(&mut self, member: &str) {
        self.revocations.insert(member.to_owned(), self.now);
    }

    pub(crate) fn revocation_time(&mut self, member: &str) -> Duration {
        elapsed(&mut self.revocations, member, self.now)
    }

    pub(crate) fn start_phase(&mut self) {
        self.phase_start = self.now;
        self.joined.clear();
    }

    pub(crate) fn phase_time(&self) -> Duration {
        self.now - self.phase_start
    }

    pub(crate) fn remove(&mut self, member: &str) {
        self.sessions.remove(member);
        self.revocations.remove(member);
        self.joined.remove(member);
    }
}

fn elapsed(starts: &mut BTreeMap<String, Duration>, member: &str, now: Duration) -> Duration {
    if let Some(start) = starts.get(member) {
        return now - *start;
    }
    starts.insert(member.to_owned(), now);
    Duration::ZERO
}
