use std::time::Duration;

use tokio::time::Instant;

use super::{Facts, Findings};
use crate::mixed::journal::{Attempt, Journal, NOT_SENT};
use crate::mixed::ledger::Ledger;

const STALE_ETAG: &str = "412 PreconditionFailed";
const QUEUE_FULL: &str = "403 DeviceMaximumQueueDepthExceeded";
const DISKS_FULL: &str = "429 ThrottlingException";
const NOT_ONLINE: &str = "404 DeviceNotOnline";
/// A node that was paused may time out reading a request's headers.
const REQUEST_TIMEOUT: &str = "408";
/// The session expired while its node was paused. The device may get this status before it is disconnected.
const SESSION_EXPIRED: &str = "400";
/// The time within which that disconnect must follow.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Checks that requests are refused only for expected reasons: a stale ETag, a full queue, an offline device, a node
/// that is down, or full disks during a fault.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let ledger = facts.ledger;
    let mut check_refusals = |name: &str, refusals: Vec<String>, allowed: &[&str]| {
        let unexpected = refusals.into_iter().filter(|why| {
            let why = why.as_str();
            ![NOT_SENT, REQUEST_TIMEOUT].contains(&why) && !allowed.contains(&why)
        });
        findings
            .broken
            .extend(unexpected.map(|why| format!("{name} was refused with {why}")));
    };
    check_refusals("a report", refused_reports(ledger), &[]);
    check_refusals("a read", refusals(&ledger.reads), &[]);
    for journal in &ledger.desired {
        check_refusals("a write", refusals(journal), &[]);
    }
    for journal in &ledger.swaps {
        check_refusals("a swap", refusals(journal), &[STALE_ETAG]);
    }
    for journal in &ledger.entries {
        check_refusals("a registry write", refusals(journal), &[STALE_ETAG]);
    }
    check_refusals(
        "a change of access",
        refusals(&ledger.access),
        &[STALE_ETAG],
    );
    let messages = refusals_except(&ledger.messages, |attempt| {
        let mut faults = facts.exemptions.iter();
        attempt.why() == Some(DISKS_FULL)
            && faults.any(|fault| (fault.from..=fault.to).contains(&attempt.ended))
    });
    check_refusals("a message", messages, &[QUEUE_FULL]);
    check_refusals("a method", refusals(&ledger.methods), &[NOT_ONLINE]);
}

/// Returns the reasons of refused reports, except those of expired sessions.
fn refused_reports(ledger: &Ledger) -> Vec<String> {
    let sent = ledger.sent.lock();
    let broken = sent.connections.iter();
    let broken: Vec<Instant> = broken
        .filter_map(|connection| Some(connection.broken.as_ref()?.0))
        .collect();
    refusals_except(&ledger.reports, |attempt| {
        let until = attempt.ended + DISCONNECT_TIMEOUT;
        let disconnected = broken
            .iter()
            .any(|at| (attempt.started_at..until).contains(at));
        attempt.why() == Some(SESSION_EXPIRED) && disconnected
    })
}

fn refusals<Q, A>(journal: &Journal<Q, A>) -> Vec<String> {
    refusals_except(journal, |_| false)
}

fn refusals_except<Q, A>(
    journal: &Journal<Q, A>,
    is_exempt: impl Fn(&Attempt<Q, A>) -> bool,
) -> Vec<String> {
    let attempts = journal.attempts();
    let refused = attempts
        .iter()
        .filter(|attempt| attempt.is_refused() && !is_exempt(attempt));
    refused
        .filter_map(|attempt| Some(attempt.why()?.to_owned()))
        .collect()
}
