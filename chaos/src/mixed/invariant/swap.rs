use std::collections::BTreeSet;

use super::{Facts, Findings};
use crate::mixed::workload::swap::SHARED_COUNTER;

/// Checks that at most one twin write succeeds per ETag: each write increments the shared property by one, and no
/// increment is lost or unaccounted for.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let mut tags = BTreeSet::new();
    let mut acked = 0;
    let mut unknown = 0;
    for journal in &facts.ledger.swaps {
        for attempt in journal.attempts().iter() {
            if attempt.acked().is_some() {
                acked += 1;
                if !tags.insert(attempt.request.etag.clone()) {
                    let tag = &attempt.request.etag;
                    findings
                        .broken
                        .push(format!("tag {tag} let two writes through"));
                }
            } else if !attempt.is_refused() {
                unknown += 1;
            }
        }
    }
    let counts = facts.history.desired();
    let counts = counts.filter_map(|section| section.patch.get(SHARED_COUNTER)?.as_u64());
    let counts: Vec<u64> = counts.collect();
    if let Some((expected, found)) = (1..)
        .zip(&counts)
        .find(|(expected, found)| expected != *found)
    {
        let what = format!("the shared count went to {found} instead of {expected}");
        findings.broken.push(what);
    }
    let done = counts.len() as u64;
    if !(acked..=acked + unknown).contains(&done) {
        let what = format!("{done} swaps were done, {acked} acknowledged, {unknown} unknown");
        findings.broken.push(what);
    }
    findings.evidence.swaps += acked;
}
