//! The invariants of a partition. For tests, simulations and restores; reads every row.

mod counters;
mod events;
mod feedback;
mod indexes;
mod queues;
mod sessions;
mod site;
mod twins;

use crate::error::PartitionError;
use crate::reader::Reader;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{rule}: {detail}")]
pub struct Violation {
    /// Which rule was broken.
    pub rule: &'static str,
    pub detail: String,
}

/// Checks all rules on a partition to which nothing is being applied.
///
/// # Errors
/// Fails on a database error or on corrupt or missing rows.
pub fn check(reader: &Reader) -> Result<Vec<Violation>, PartitionError> {
    let mut findings = Findings::default();
    sessions::check(reader, &mut findings)?;
    counters::check(reader, &mut findings)?;
    counters::check_unique(reader, &mut findings)?;
    events::check(reader, &mut findings)?;
    twins::check(reader, &mut findings)?;
    queues::check(reader, &mut findings)?;
    feedback::check(reader, &mut findings)?;
    indexes::check(reader, &mut findings)?;
    site::check(reader, &mut findings)?;
    Ok(findings.violations)
}

/// Checks the rules that tie counters to rows, without reading events. A restore into a running cluster relies on them:
/// a wrong counter would stop every replica that applies a later operation.
///
/// # Errors
/// Same as [`check`].
pub fn check_counters(reader: &Reader) -> Result<Vec<Violation>, PartitionError> {
    let mut findings = Findings::default();
    counters::check(reader, &mut findings)?;
    queues::check(reader, &mut findings)?;
    feedback::check(reader, &mut findings)?;
    Ok(findings.violations)
}

#[derive(Debug, Default)]
struct Findings {
    violations: Vec<Violation>,
}

impl Findings {
    fn require(&mut self, holds: bool, rule: &'static str, detail: impl FnOnce() -> String) {
        if !holds {
            self.violations.push(Violation {
                rule,
                detail: detail(),
            });
        }
    }
}
