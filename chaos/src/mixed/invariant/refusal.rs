use std::time::Duration;

use tokio::time::Instant;

use super::{Facts, Findings};
use crate::mixed::journal::{Attempt, Journal, NOT_SENT};
use crate::mixed::ledger::Ledger;

const CHANGED: &str = "412 PreconditionFailed";
const QUEUE_FULL: &str = "403 DeviceMaximumQueueDepthExceeded";
const NOT_ONLINE: &str = "404 DeviceNotOnline";
/// A node that was paused may time out reading a request's headers.
const NOT_READ: &str = "408";
/// The session expired while its node was paused. The device may get this status before it is disconnected.
const GIVEN_UP: &str = "400";
/// The time within which that disconnect must follow.
const CUT: Duration = Duration::from_secs(10);

/// Requests are refused only for expected reasons: a stale ETag, a full queue, an offline device or a node that is
/// down.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let ledger = facts.ledger;
    let mut look = |name: &str, refusals: Vec<String>, allowed: &[&str]| {
        let odd = refusals.into_iter().filter(|why| {
            let why = why.as_str();
            ![NOT_SENT, NOT_READ].contains(&why) && !allowed.contains(&why)
        });
        findings
            .broken
            .extend(odd.map(|why| format!("{name} was refused with {why}")));
    };
    look("a report", refused_reports(ledger), &[]);
    look("a read", refusals(&ledger.reads), &[]);
    for journal in &ledger.desired {
        look("a write", refusals(journal), &[]);
    }
    for journal in &ledger.swaps {
        look("a swap", refusals(journal), &[CHANGED]);
    }
    for journal in &ledger.entries {
        look("a registry write", refusals(journal), &[CHANGED]);
    }
    look("a change of access", refusals(&ledger.access), &[CHANGED]);
    look("a message", refusals(&ledger.messages), &[QUEUE_FULL]);
    look("a method", refusals(&ledger.methods), &[NOT_ONLINE]);
}

/// Why reports were refused, but for those of a session that had been given up.
fn refused_reports(ledger: &Ledger) -> Vec<String> {
    let sent = ledger.sent.lock();
    let broken = sent.connections.iter();
    let broken: Vec<Instant> = broken
        .filter_map(|connection| Some(connection.broken.as_ref()?.0))
        .collect();
    refusals_but(&ledger.reports, |attempt| {
        let until = attempt.ended + CUT;
        let ends = broken.iter().any(|at| (attempt.begun..until).contains(at));
        attempt.why() == Some(GIVEN_UP) && ends
    })
}

fn refusals<Q, A>(journal: &Journal<Q, A>) -> Vec<String> {
    refusals_but(journal, |_| false)
}

fn refusals_but<Q, A>(
    journal: &Journal<Q, A>,
    is_excused: impl Fn(&Attempt<Q, A>) -> bool,
) -> Vec<String> {
    let attempts = journal.attempts();
    let refused = attempts
        .iter()
        .filter(|attempt| attempt.is_refused() && !is_excused(attempt));
    refused
        .filter_map(|attempt| Some(attempt.why()?.to_owned()))
        .collect()
}
