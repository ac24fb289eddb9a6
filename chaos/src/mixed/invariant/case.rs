//! Small histories for the tests of invariants.

use std::time::Duration;

use tokio::time::Instant;

use super::{Facts, Findings};
use crate::load::Run;
use crate::mixed::history::History;
use crate::mixed::ledger::Ledger;
use crate::mixed::session::Session;

/// The number of concurrent writers per device.
const WRITERS: usize = 2;

/// A test fixture with one device's records. Times are given in milliseconds since its creation.
pub(super) struct Fixture {
    pub(super) ledger: Ledger,
    history: History,
    zero: Instant,
}

impl Default for Fixture {
    fn default() -> Self {
        Self {
            ledger: Ledger::new("d".parse().unwrap(), WRITERS),
            history: History::of(&[]),
            zero: Instant::now(),
        }
    }
}

impl Fixture {
    pub(super) fn at(&self, millis: u64) -> Instant {
        self.zero + Duration::from_millis(millis)
    }

    /// A session at node 1 that was granted at once. `messages` holds send and acknowledgement times.
    pub(super) fn session(
        &self,
        since: u64,
        messages: &[(u64, Option<u64>)],
        ended_at: u64,
    ) -> Session {
        let messages = messages.iter();
        let messages = messages.map(|(sent, acked)| {
            let acked = acked.map(|acked| self.at(acked));
            (self.at(*sent), acked)
        });
        Session {
            node: 1,
            requested_at: self.at(since),
            since: self.at(since),
            messages: messages.collect(),
            ended_at: Some(self.at(ended_at)),
        }
    }

    /// Runs an invariant and returns the violations that it finds.
    pub(super) fn check<'a>(
        &'a self,
        invariant: fn(&Facts<'_>, &mut Findings),
        change: impl FnOnce(&mut Facts<'a>),
    ) -> Vec<String> {
        let mut facts = Facts::new(&self.ledger, &self.history, &[], &[]);
        change(&mut facts);
        let mut findings = Findings::default();
        invariant(&facts, &mut findings);
        findings.broken
    }
}

/// Builds ranges from pairs of message number and connection index, given in storage order.
pub(super) fn runs(stored: &[(u64, usize)]) -> Vec<Run> {
    let mut runs = Vec::new();
    for (number, connection) in stored {
        Run::record(&mut runs, *connection, *number);
    }
    runs
}
