//! After a forced failover, the new primary has every write that was acknowledged before the replicated time, and all
//! of its own. The old primary keeps all of its own, and acknowledges none once it is demoted.

use std::collections::BTreeMap;

use super::{Check, durable, groups, messages, order};
use crate::audit::Audit;
use crate::history::{Call, Operation, Outcome, Record, Register, Value};
use crate::site::Site;

const REPLICATED: &str = "a forced failover keeps all writes before the replicated time";
const KEPT: &str = "the old primary keeps its writes";
const DEMOTED: &str = "a demoted site acknowledges nothing";

/// The course of a forced failover, in simulated milliseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ForcedFailover {
    pub(crate) old_primary: Site,
    /// The replicated time that the standby reported.
    pub(crate) replicated_at: u64,
    /// When the link was cut. The standby was promoted later.
    pub(crate) cut_at: u64,
    /// When all partitions of the old primary had stopped.
    pub(crate) demoted_at: u64,
}

/// Checks the history against the final state of the `new` primary, and the events and groups of the `old` one.
pub(crate) fn check(
    records: &[Record],
    failover: &ForcedFailover,
    new: &Audit,
    old: &Audit,
) -> Vec<String> {
    let is_at_old = |record: &Record| record.site == Some(failover.old_primary);
    let is_after_promotion =
        |record: &Record| !is_at_old(record) && record.asked_at >= failover.cut_at;
    let for_new = with_unknown_outcomes(records, |record| {
        if is_at_old(record) {
            return record.answered_at >= failover.replicated_at;
        }
        // The old primary never learns of these, and may still deliver the messages that they have removed.
        is_after_promotion(record)
            && matches!(
                record.call(),
                Some(Call::Complete { .. } | Call::Admit { .. })
            )
    });
    let for_old = with_unknown_outcomes(records, is_after_promotion);
    let [new_operations, old_operations]: [Vec<Operation>; 2] =
        [&for_new, &for_old].map(|records| records.iter().filter_map(Record::operation).collect());

    let mut found = Vec::new();
    for check in [durable::check as Check, order::check] {
        found.push((REPLICATED, check(&new_operations, new)));
        found.push((KEPT, check(&old_operations, old)));
    }
    found.push((REPLICATED, groups::check(&for_new, new)));
    found.push((KEPT, groups::check(&for_old, old)));
    found.push((REPLICATED, messages::check(&new_operations, new)));
    let stale = stale_reads(records, failover.replicated_at, is_after_promotion);
    found.push((REPLICATED, stale));
    let late = records.iter().filter(|one| {
        is_at_old(one) && one.asked_at > failover.demoted_at && one.is_acknowledged_write()
    });
    found.push((
        DEMOTED,
        late.map(|write| write.action.to_string()).collect(),
    ));

    let mut violations = Vec::new();
    for (promise, found) in found {
        violations.extend(found.iter().map(|what| format!("{promise}: {what}")));
    }
    violations
}

/// Returns the records without the acknowledgements of the writes that `may_be_missing`. Sessions keep theirs, which
/// only identify them.
fn with_unknown_outcomes(
    records: &[Record],
    may_be_missing: impl Fn(&Record) -> bool,
) -> Vec<Record> {
    let mut records = records.to_vec();
    for record in &mut records {
        let is_session = matches!(record.call(), Some(Call::Attach { .. }));
        if record.is_acknowledged_write() && !is_session && may_be_missing(record) {
            record.outcome = Outcome::Unknown;
        }
    }
    records
}

/// Finds the reads at the new primary that miss a replicated write. The promotion changes versions, so a value counts
/// with the version that it had before.
fn stale_reads(
    records: &[Record],
    replicated_at: u64,
    is_after_promotion: impl Fn(&Record) -> bool,
) -> Vec<String> {
    let mut versions: BTreeMap<u64, u64> = BTreeMap::new();
    let mut replicated: BTreeMap<(Register, &str), u64> = BTreeMap::new();
    for record in records.iter().filter(|one| !is_after_promotion(one)) {
        let Some(Value::Versioned { version, value }) = record.value() else {
            continue;
        };
        versions.extend(value.map(|value| (value, *version)));
        if let Some(Call::Write {
            register, device, ..
        }) = record.call()
            && record.answered_at < replicated_at
        {
            let newest = replicated.entry((*register, device.as_str())).or_default();
            *newest = (*newest).max(*version);
        }
    }
    let mut violations = Vec::new();
    for record in records.iter().filter(|one| is_after_promotion(one)) {
        let (Some(Call::Read { register, device }), Some(Value::Versioned { value, .. })) =
            (record.call(), record.value())
        else {
            continue;
        };
        let Some(required) = replicated.get(&(*register, device.as_str())) else {
            continue;
        };
        let is_older = |value: u64| versions.get(&value).is_some_and(|old| old < required);
        if value.is_none_or(is_older) {
            violations.push(format!(
                "{} returned {value:?}, which is older than version {required}",
                record.action
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::Fixture;

    const FAILOVER: ForcedFailover = ForcedFailover {
        old_primary: Site::A,
        replicated_at: 10,
        cut_at: 10,
        demoted_at: 15,
    };

    /// Returns the violations if the new and the old primary hold the events up to these numbers.
    fn violations(fixture: &Fixture, new: u64, old: u64) -> Vec<String> {
        let [new, old] = [new, old].map(|last| fixture.stored(last));
        check(&fixture.records(), &FAILOVER, &new, &old)
    }

    fn assert_breaks(violations: &[String], promise: &str) {
        assert_eq!(violations.len(), 1, "{violations:?}");
        assert!(violations[0].starts_with(promise), "{violations:?}");
    }

    fn answer(fixture: &Fixture, call: Call, version: u64, value: u64) {
        let value = Some(value);
        let outcome = Outcome::Done(Value::Versioned { version, value });
        fixture.begin(call).end(outcome);
    }

    #[test]
    fn only_the_old_primary_must_have_the_events_after_the_replicated_time() {
        let fixture = Fixture::new().at(Site::A);
        fixture.send("d", 1);
        fixture.advance_time(10);
        fixture.send("d", 2);
        assert_eq!(violations(&fixture, 1, 2), [""; 0]);
        assert_breaks(&violations(&fixture, 0, 2), REPLICATED);
        assert_breaks(&violations(&fixture, 2, 1), KEPT);
        fixture.advance_time(10);
        fixture.send("d", 3);
        assert_breaks(&violations(&fixture, 1, 3), DEMOTED);
    }

    #[test]
    fn the_new_primary_returns_no_value_that_a_replicated_write_has_replaced() {
        let old = Fixture::new().at(Site::A);
        let register = Register::Twin;
        let device = || "d".to_owned();
        for value in 1..=3 {
            let write = Call::Write {
                register,
                device: device(),
                value,
                expected: None,
            };
            answer(&old, write, value, value);
            old.advance_time(5);
        }
        let read = |value| {
            let device = device();
            answer(&old.at(Site::B), Call::Read { register, device }, 9, value);
        };
        read(2);
        assert_eq!(violations(&old, 0, 0), [""; 0]);
        read(1);
        assert_breaks(&violations(&old, 0, 0), REPLICATED);
    }
}
