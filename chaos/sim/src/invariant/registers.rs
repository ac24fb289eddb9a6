//! Twins and registry entries are linearizable registers with compare-and-set.
//!
//! Every write raises a register's version, and every response contains the version, so the order in
//! which operations took effect is known and only has to be checked against real-time order. A write of
//! unknown outcome took effect at the version where its value was observed:
//!
//! * a version has one value, and it is what some write wrote;
//! * if call A ended before call B began, B's version is at least A's, and greater if B is a write;
//! * a write with a condition directly follows the version that it expected;
//! * a conditional write is refused only if the version may have differed from the expected one;
//! * nothing else is refused: the devices always exist.

use std::collections::{BTreeMap, BTreeSet};

use roost_model::ErrorCode;

use crate::audit::Audit;
use crate::history::{Call, Operation, Outcome, Register, Value};

/// The operations on one register.
struct Operations<'a> {
    operations: Vec<&'a Operation>,
    /// The version of every observed value.
    versions: BTreeMap<u64, u64>,
}

pub(super) fn check(operations: &[Operation], _audit: &Audit) -> Vec<String> {
    let mut registers: BTreeMap<(Register, &str), Vec<&Operation>> = BTreeMap::new();
    for operation in operations {
        if let Call::Read { register, device }
        | Call::Write {
            register, device, ..
        } = &operation.call
        {
            let key = (*register, device.as_str());
            registers.entry(key).or_default().push(operation);
        }
    }
    let mut violations = Vec::new();
    for ((register, device), operations) in registers {
        let operations = Operations::new(operations);
        let found = operations
            .values()
            .into_iter()
            .chain(operations.real_time())
            .chain(operations.conditions())
            .chain(operations.refusals());
        violations.extend(found.map(|what| format!("{register:?} of {device}: {what}")));
    }
    violations
}

fn seen(operation: &Operation) -> Option<(u64, Option<u64>)> {
    match operation.value()? {
        Value::Versioned { version, value } => Some((*version, *value)),
        _ => None,
    }
}

fn is_write(operation: &Operation) -> bool {
    matches!(operation.call, Call::Write { .. })
}

// === impl Operations ===

impl<'a> Operations<'a> {
    fn new(operations: Vec<&'a Operation>) -> Operations<'a> {
        let seen = operations.iter().filter_map(|operation| seen(operation));
        let versions = seen.filter_map(|(version, value)| Some((value?, version)));
        Operations {
            versions: versions.collect(),
            operations,
        }
    }

    /// Returns the version at which an operation took effect, if known.
    fn version(&self, operation: &Operation) -> Option<u64> {
        match (&operation.outcome, &operation.call) {
            (Outcome::Done(_), _) => seen(operation).map(|(version, _)| version),
            (Outcome::Unknown, Call::Write { value, .. }) => self.versions.get(value).copied(),
            _ => None,
        }
    }

    /// Checks that there is one value per version, one version per value, and no value that was never written.
    fn values(&self) -> Vec<String> {
        let mut violations = Vec::new();
        let mut attempted = BTreeSet::new();
        for operation in &self.operations {
            if let Call::Write { value, .. } = operation.call
                && !matches!(operation.outcome, Outcome::Refused(_))
            {
                attempted.insert(value);
            }
        }
        let mut by_version: BTreeMap<u64, Option<u64>> = BTreeMap::new();
        for operation in &self.operations {
            let Some((version, value)) = seen(operation) else {
                continue;
            };
            let known = *by_version.entry(version).or_insert(value);
            if known != value {
                violations.push(format!("version {version} is {known:?} and {value:?}"));
            }
            let Some(value) = value else { continue };
            if self.versions.get(&value) != Some(&version) {
                violations.push(format!("value {value} has another version than {version}"));
            }
            if !attempted.contains(&value) {
                violations.push(format!("value {value} was never written"));
            }
            if let Call::Write { value: written, .. } = operation.call
                && written != value
            {
                violations.push(format!("a write of {written} was answered with {value}"));
            }
        }
        let mut writes = BTreeSet::new();
        for operation in self.operations.iter().filter(|one| is_write(one)) {
            if let Some(version) = self.version(operation)
                && !writes.insert(version)
            {
                violations.push(format!("two writes got version {version}"));
            }
        }
        violations
    }

    fn real_time(&self) -> Vec<String> {
        let mut violations = Vec::new();
        for earlier in &self.operations {
            let Some((before, _)) = seen(earlier) else {
                continue;
            };
            let later = self.operations.iter().filter(|one| earlier.precedes(one));
            for later in later {
                let Some(after) = self.version(later) else {
                    continue;
                };
                if after < before || (after == before && is_write(later)) {
                    violations.push(format!(
                        "{} at version {after} came after {} at version {before}",
                        later.call, earlier.call
                    ));
                }
            }
        }
        violations
    }

    fn conditions(&self) -> Vec<String> {
        let mut violations = Vec::new();
        for operation in &self.operations {
            let Call::Write {
                value,
                expected: Some(expected),
                ..
            } = operation.call
            else {
                continue;
            };
            if let Some(version) = self.version(operation)
                && !self.follows(version, expected)
            {
                violations.push(format!(
                    "the write of {value} expected version {expected} and got {version}"
                ));
            }
            if operation.outcome == Outcome::Refused(ErrorCode::PreconditionFailed)
                && (!self.can_differ(operation, expected)
                    || self.is_seen_later(operation, expected))
            {
                violations.push(format!(
                    "the write of {value} was refused although version {expected} was current"
                ));
            }
        }
        violations
    }

    fn refusals(&self) -> Vec<String> {
        let refused = self.operations.iter().filter_map(|operation| {
            let Outcome::Refused(code) = operation.outcome else {
                return None;
            };
            let for_its_condition = is_write(operation) && code == ErrorCode::PreconditionFailed;
            (!for_its_condition).then(|| format!("{} was refused with {code}", operation.call))
        });
        refused.collect()
    }

    /// Whether a call that began after an operation had ended saw a version that is no later than `expected`.
    fn is_seen_later(&self, operation: &Operation, expected: u64) -> bool {
        let mut later = self.operations.iter().filter(|one| operation.precedes(one));
        later.any(|later| seen(later).is_some_and(|(version, _)| version <= expected))
    }

    /// Returns whether `version` can directly follow `expected`: it is later, and none was observed in between.
    fn follows(&self, version: u64, expected: u64) -> bool {
        let mut seen = self.operations.iter().filter_map(|one| seen(one));
        version > expected && !seen.any(|(other, _)| expected < other && other < version)
    }

    /// Returns whether a write that began before `refused` ended could have changed the version from `expected`. An
    /// unobserved write could, unless it expected an earlier version.
    fn can_differ(&self, refused: &Operation, expected: u64) -> bool {
        self.operations.iter().any(|other| {
            let Call::Write {
                expected: condition,
                ..
            } = other.call
            else {
                return false;
            };
            let began_before_its_end = refused
                .returned
                .is_none_or(|returned| other.invoked < returned);
            let differs = match (self.version(other), &other.outcome) {
                (Some(version), _) => version > expected,
                (None, Outcome::Unknown) => condition.is_none_or(|version| version >= expected),
                (None, _) => false,
            };
            began_before_its_end && differs
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Open;
    use crate::invariant::testing::Fixture;

    fn write(fixture: &Fixture, value: u64, expected: Option<u64>) -> Open {
        fixture.begin(Call::Write {
            register: Register::Twin,
            device: "d".to_owned(),
            value,
            expected,
        })
    }

    fn read(fixture: &Fixture) -> Open {
        fixture.begin(Call::Read {
            register: Register::Twin,
            device: "d".to_owned(),
        })
    }

    fn at(version: u64, value: u64) -> Outcome {
        Outcome::Done(Value::Versioned {
            version,
            value: Some(value),
        })
    }

    #[test]
    fn a_read_is_not_older_than_what_was_acknowledged_before() {
        let fixture = Fixture::new();
        write(&fixture, 10, None).end(at(1, 10));
        write(&fixture, 11, None).end(at(2, 11));
        read(&fixture).end(at(2, 11));
        assert_eq!(fixture.violations(check), 0);
        read(&fixture).end(at(1, 10));
        assert_eq!(
            fixture.violations(check),
            2,
            "it came after a write and after a read"
        );
    }

    #[test]
    fn an_observed_write_of_unknown_outcome_must_meet_its_precondition() {
        let fixture = Fixture::new();
        write(&fixture, 10, None).end(at(1, 10));
        write(&fixture, 11, None).end(at(2, 11));
        write(&fixture, 12, Some(1)).end(Outcome::Unknown);
        assert_eq!(fixture.violations(check), 0, "it may not have been done");
        read(&fixture).end(at(3, 12));
        assert_eq!(fixture.violations(check), 1, "version 2 is in between");
    }

    #[test]
    fn a_write_of_unknown_outcome_takes_effect_after_it_was_asked_for() {
        let fixture = Fixture::new();
        let reader = read(&fixture);
        write(&fixture, 10, None).end(at(5, 10));
        write(&fixture, 11, None).end(Outcome::Unknown);
        assert_eq!(fixture.violations(check), 0);
        reader.end(at(4, 11));
        assert_eq!(fixture.violations(check), 1);
    }

    #[test]
    fn not_finding_an_existing_device_is_a_violation() {
        let fixture = Fixture::new();
        read(&fixture).end(Outcome::Refused(ErrorCode::DeviceNotFound));
        assert_eq!(fixture.violations(check), 1);
    }

    #[test]
    fn a_failed_precondition_requires_a_possible_intervening_write() {
        let refused = || Outcome::Refused(ErrorCode::PreconditionFailed);
        let fixture = Fixture::new();
        write(&fixture, 10, None).end(at(1, 10));
        write(&fixture, 11, None).end(at(2, 11));
        // This write expects version 1, so it cannot have changed version 2.
        write(&fixture, 12, Some(1)).end(Outcome::Unknown);
        write(&fixture, 13, Some(2)).end(refused());
        assert_eq!(fixture.violations(check), 1);
        let fixture = Fixture::new();
        write(&fixture, 10, None).end(at(1, 10));
        write(&fixture, 11, None).end(Outcome::Unknown);
        write(&fixture, 12, Some(1)).end(refused());
        assert_eq!(fixture.violations(check), 0);
        read(&fixture).end(at(1, 10));
        assert_eq!(
            fixture.violations(check),
            1,
            "nobody had written in between"
        );
    }
}
