use std::collections::BTreeMap;

use super::{Facts, Findings};
use crate::mixed::history::Section;
use crate::mixed::journal::Journal;
use crate::mixed::ledger::{Mark, Swap};

/// The versions that each write led to.
type WrittenVersions = BTreeMap<Mark, Vec<u64>>;

/// Checks that each acknowledged write created the version named in its acknowledgement, that no write was applied
/// twice, and that no refused write was applied.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let ledger = facts.ledger;
    let history = facts.history;
    let desired = written_versions(history.desired());
    for journal in &ledger.desired {
        compare(
            journal,
            Mark::clone,
            |seen| seen.desired,
            &desired,
            findings,
        );
    }
    for journal in &ledger.swaps {
        let mark = |swap: &Swap| swap.mark.clone();
        compare(journal, mark, |seen| seen.desired, &desired, findings);
    }
    let reported = written_versions(history.reported());
    let mark = |number: &u64| Mark {
        key: "count".to_owned(),
        number: *number,
    };
    compare(
        &ledger.reports,
        mark,
        |version| *version,
        &reported,
        findings,
    );
}

/// Indexes versions by the key and number written. Only a writer's own key identifies a write uniquely.
fn written_versions<'a>(sections: impl Iterator<Item = &'a Section>) -> WrittenVersions {
    let mut written_versions = WrittenVersions::new();
    for section in sections {
        for (key, number) in &section.patch {
            let Some(number) = number.as_u64() else {
                continue;
            };
            let mark = Mark {
                key: key.clone(),
                number,
            };
            written_versions
                .entry(mark)
                .or_default()
                .push(section.version);
        }
    }
    written_versions
}

fn compare<Q, A>(
    journal: &Journal<Q, A>,
    mark: impl Fn(&Q) -> Mark,
    version: impl Fn(&A) -> u64,
    written_versions: &WrittenVersions,
    findings: &mut Findings,
) {
    for attempt in journal.attempts().iter() {
        let mark = mark(&attempt.request);
        let written_versions = written_versions
            .get(&mark)
            .map(Vec::as_slice)
            .unwrap_or_default();
        if written_versions.len() > 1 {
            let what =
                format!("{mark:?} was written more than once: versions {written_versions:?}");
            findings.broken.push(what);
        }
        if attempt.is_refused() && !written_versions.is_empty() {
            let what = format!("{mark:?} was refused ({:?}) and written", attempt.why());
            findings.broken.push(what);
        }
        match attempt.acked().map(&version) {
            Some(acked) if !written_versions.contains(&acked) => findings.broken.push(format!(
                "{mark:?} was acknowledged as version {acked}, but made {written_versions:?}"
            )),
            Some(_) => findings.evidence.writes += 1,
            None if attempt.why().is_some() && !written_versions.is_empty() => {
                findings.evidence.unknown_done += 1;
            }
            None => {}
        }
    }
}
