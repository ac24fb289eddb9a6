use std::collections::BTreeMap;

use super::{Facts, Findings};
use crate::mixed::history::Section;
use crate::mixed::journal::Journal;
use crate::mixed::ledger::{Swap, WriteId};

/// The versions that each write led to.
type WrittenVersions = BTreeMap<WriteId, Vec<u64>>;

/// Checks that each acknowledged write created the version named in its acknowledgement, that no write was applied
/// twice, and that no refused write was applied.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let ledger = facts.ledger;
    let history = facts.history;
    let desired = written_versions(history.desired());
    for journal in &ledger.desired {
        compare(
            journal,
            WriteId::clone,
            |twin| twin.desired,
            &desired,
            findings,
        );
    }
    for journal in &ledger.swaps {
        let write_id = |swap: &Swap| swap.write_id.clone();
        compare(journal, write_id, |twin| twin.desired, &desired, findings);
    }
    let reported = written_versions(history.reported());
    let write_id = |number: &u64| WriteId {
        key: "count".to_owned(),
        number: *number,
    };
    compare(
        &ledger.reports,
        write_id,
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
            let write_id = WriteId {
                key: key.clone(),
                number,
            };
            written_versions
                .entry(write_id)
                .or_default()
                .push(section.version);
        }
    }
    written_versions
}

fn compare<Q, A>(
    journal: &Journal<Q, A>,
    write_id: impl Fn(&Q) -> WriteId,
    version: impl Fn(&A) -> u64,
    written_versions: &WrittenVersions,
    findings: &mut Findings,
) {
    for attempt in journal.attempts().iter() {
        let write_id = write_id(&attempt.request);
        let written_versions = written_versions
            .get(&write_id)
            .map(Vec::as_slice)
            .unwrap_or_default();
        if written_versions.len() > 1 {
            let what =
                format!("{write_id:?} was written more than once: versions {written_versions:?}");
            findings.broken.push(what);
        }
        if attempt.is_refused() && !written_versions.is_empty() {
            let what = format!("{write_id:?} was refused ({:?}) and written", attempt.why());
            findings.broken.push(what);
        }
        match attempt.acked().map(&version) {
            Some(acked) if !written_versions.contains(&acked) => findings.broken.push(format!(
                "{write_id:?} was acknowledged as version {acked}, but made {written_versions:?}"
            )),
            Some(_) => findings.evidence.writes += 1,
            None if attempt.why().is_some() && !written_versions.is_empty() => {
                findings.evidence.unknown_done += 1;
            }
            None => {}
        }
    }
}
