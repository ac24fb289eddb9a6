use std::collections::BTreeSet;

use super::version::{Observation, first_regression};
use super::{Facts, Findings};
use crate::mixed::ledger::EntryCall;
use crate::mixed::workload::entry::count;

/// Checks that at most one registry write succeeds per ETag, so no increment is lost. Reads at any node see every count
/// observed before they began, and all nodes converge.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let mut tags = BTreeSet::new();
    let mut counts = BTreeSet::new();
    let mut observed = Vec::new();
    let mut unknown = 0;
    for journal in &facts.ledger.entries {
        for attempt in journal.attempts().iter() {
            let write = match &attempt.request {
                EntryCall::Read => None,
                EntryCall::Write { etag } => Some(etag),
            };
            let Some(count) = attempt.acked() else {
                unknown += u64::from(write.is_some() && !attempt.is_refused());
                continue;
            };
            observed.push(Observation {
                started_at: attempt.started_at,
                ended: attempt.ended,
                version: *count,
                write: write.is_some(),
            });
            if let Some(etag) = write {
                let is_unique = tags.insert(etag.clone()) & counts.insert(*count);
                if !is_unique {
                    let what = format!("tag {etag} of the registry entry, or count {count}");
                    findings
                        .broken
                        .push(format!("{what}, let two writes through"));
                }
            }
        }
    }
    let regression = first_regression("the registry entry", observed);
    findings.broken.extend(regression);
    let acked = counts.len() as u64;
    for (node, entry) in (1..).zip(facts.entries) {
        let done = count(entry);
        if !(acked..=acked + unknown).contains(&done) {
            let what = format!("node {node} counts {done} writes of the registry entry");
            findings.broken.push(format!(
                "{what}, {acked} were acknowledged, {unknown} unknown"
            ));
        }
    }
    findings.evidence.entries += acked;
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::mixed::invariant::case::Fixture;
    use crate::mixed::journal::{Attempt, Outcome};

    /// Checks sequential calls by two alternating writers. `ends` holds each node's final count.
    fn broken(calls: &[(EntryCall, Outcome<u64>)], ends: &[u64]) -> Vec<String> {
        let fixture = Fixture::default();
        for (turn, (request, outcome)) in (0u64..).zip(calls) {
            let journal = &fixture.ledger.entries[usize::from(turn % 2 == 1)];
            journal.attempts().push(Attempt {
                request: request.clone(),
                started_at: fixture.at(turn * 1000),
                ended: fixture.at(turn * 1000 + 500),
                outcome: outcome.clone(),
            });
        }
        let ends = ends.iter();
        let ends = ends.map(|end| json!({"statusReason": end.to_string()}));
        let ends: Vec<_> = ends.collect();
        fixture.check(check, |facts| facts.entries = &ends)
    }

    fn write(etag: &str, outcome: Outcome<u64>) -> (EntryCall, Outcome<u64>) {
        let etag = etag.to_owned();
        (EntryCall::Write { etag }, outcome)
    }

    #[test]
    fn a_write_of_unknown_outcome_may_or_may_not_increment_the_counter() {
        let unknown = Outcome::Unknown("no response".to_owned());
        let calls = [
            write("a", Outcome::Acked(1)),
            write("b", unknown),
            write("a", Outcome::Refused("412".to_owned())),
        ];
        assert_eq!(broken(&calls, &[1, 1]), [""; 0]);
        assert_eq!(broken(&calls, &[2, 2]), [""; 0]);
        assert_eq!(broken(&calls, &[2, 3]).len(), 1);
        assert_eq!(broken(&calls, &[0]).len(), 1);
    }

    #[test]
    fn a_lost_increment_and_a_stale_read_are_reported() {
        let twice = [write("a", Outcome::Acked(1)), write("a", Outcome::Acked(2))];
        assert!(broken(&twice, &[2])[0].contains("let two writes through"));
        let lost = [write("a", Outcome::Acked(1)), write("b", Outcome::Acked(1))];
        assert!(broken(&lost, &[1])[0].contains("let two writes through"));
        let stale = [
            write("a", Outcome::Acked(1)),
            (EntryCall::Read, Outcome::Acked(0)),
        ];
        assert!(broken(&stale, &[1])[0].contains("read version 0 after 1"));
    }
}
