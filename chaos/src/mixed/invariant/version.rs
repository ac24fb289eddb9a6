use tokio::time::Instant;

use super::{Facts, Findings};
use crate::mixed::journal::Attempt;
use crate::mixed::ledger::TwinVersions;

/// A version that a client observed, and when.
#[derive(Debug, Clone, Copy)]
pub(super) struct Observation {
    pub(super) started_at: Instant,
    pub(super) ended: Instant,
    pub(super) version: u64,
    /// Whether the observing client wrote this version.
    pub(super) write: bool,
}

/// Checks that versions never decrease at any node: a read returns no version older than one observed before it began,
/// and a write creates a later one.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let ledger = facts.ledger;
    let mut desired = Vec::new();
    let mut reported = Vec::new();
    let mut whole = Vec::new();
    let mut add = |attempt: (Instant, Instant), twin: &TwinVersions, write: bool| {
        let (started_at, ended) = attempt;
        let observed = |version, write| Observation {
            started_at,
            ended,
            version,
            write,
        };
        desired.push(observed(twin.desired, write));
        reported.push(observed(twin.reported, false));
        whole.extend(twin.version.map(|version| observed(version, write)));
    };
    for attempt in ledger.reads.attempts().iter() {
        if let Some((when, twin)) = acked(attempt) {
            add(when, twin, false);
        }
    }
    for journal in &ledger.desired {
        let attempts = journal.attempts();
        attempts
            .iter()
            .filter_map(acked)
            .for_each(|(when, twin)| add(when, twin, true));
    }
    for journal in &ledger.swaps {
        let attempts = journal.attempts();
        attempts
            .iter()
            .filter_map(acked)
            .for_each(|(when, twin)| add(when, twin, true));
    }
    for attempt in ledger.reports.attempts().iter() {
        if let Some(((started_at, ended), version)) = acked(attempt) {
            reported.push(Observation {
                started_at,
                ended,
                version: *version,
                write: true,
            });
        }
    }
    for (name, observed) in [
        ("desired", desired),
        ("reported", reported),
        ("the twin", whole),
    ] {
        findings.evidence.versions += observed.len() as u64;
        findings.broken.extend(first_regression(name, observed));
    }
}

fn acked<Q, A>(attempt: &Attempt<Q, A>) -> Option<((Instant, Instant), &A)> {
    Some(((attempt.started_at, attempt.ended), attempt.acked()?))
}

/// Describes the first observation that is older than a preceding one.
pub(super) fn first_regression(name: &str, observed: Vec<Observation>) -> Option<String> {
    let mut by_begin = observed.clone();
    let mut by_end = observed;
    by_begin.sort_unstable_by_key(|observed| observed.started_at);
    by_end.sort_unstable_by_key(|observed| observed.ended);
    let mut ended = by_end.into_iter().peekable();
    let mut newest = 0;
    for observed in by_begin {
        while let Some(before) = ended.next_if(|before| before.ended < observed.started_at) {
            newest = newest.max(before.version);
        }
        let what = if observed.write { "wrote" } else { "read" };
        if observed.version < newest || (observed.write && observed.version == newest) {
            let version = observed.version;
            return Some(format!(
                "{name}: {what} version {version} after {newest} was known"
            ));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn observed(times: &[(u64, u64, u64, bool)]) -> Vec<Observation> {
        let zero = Instant::now();
        let at = |millis| zero + Duration::from_millis(millis);
        let observed = |(started_at, ended, version, write): &(u64, u64, u64, bool)| Observation {
            started_at: at(*started_at),
            ended: at(*ended),
            version: *version,
            write: *write,
        };
        times.iter().map(observed).collect()
    }

    #[test]
    fn versions_are_ordered_only_between_non_overlapping_calls() {
        let fine = [
            (0, 10, 3, true),
            (5, 20, 2, false),
            (11, 20, 3, false),
            (12, 30, 4, true),
        ];
        assert_eq!(first_regression("x", observed(&fine)), None);
        let stale = [(0, 10, 3, true), (11, 20, 2, false)];
        assert!(first_regression("x", observed(&stale)).is_some());
        let same = [(0, 10, 3, true), (11, 20, 3, true)];
        assert!(first_regression("x", observed(&same)).is_some());
    }
}
