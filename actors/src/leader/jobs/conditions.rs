//! Evaluates a rollout's `succeedWhen` and `failWhen` for one target.

use std::collections::BTreeSet;

use roost_model::job::{
    FieldKind, JobKind, JobSpec, TargetError, TargetFault, TargetRecord, TargetState,
};
use roost_model::query::{Lookup, Program, RootField};
use roost_model::twin::ValueRef;
use roost_model::{ErrorCode, Timestamp};
use roost_partition::TwinRow;
use serde_json::Value;

use super::reported;
use crate::wire::error::Refused;

#[derive(Debug)]
pub(super) struct Conditions {
    succeed_when: Option<Program>,
    fail_when: Option<Program>,
    /// The conditions as far as written fields decide them.
    by_written: Partial,
    /// The conditions as far as written fields and activity decide them.
    by_activity: Partial,
    has_soak: bool,
    /// The scalars in the job's desired properties or payload, as text.
    sent: BTreeSet<String>,
    /// Whether `succeedWhen` reads desired properties, which the job's own update may change.
    depends_on_update: bool,
}

/// Both conditions, with the tests of some fields decided in the target's favour.
#[derive(Debug)]
struct Partial {
    succeed_when: Option<Program>,
    fail_when: Option<Program>,
}

impl Conditions {
    pub(super) fn new(spec: &JobSpec) -> Result<Self, Refused> {
        let rollout = spec.rollout.clone().unwrap_or_default();
        let [succeed_when, fail_when] = rollout
            .conditions(spec.source)
            .map_err(|error| Refused::rejected(ErrorCode::ArgumentInvalid, error.0))?;
        let template: Value = serde_json::from_str(spec.action.template()).unwrap_or_default();
        let depends_on_update = spec.action.kind() == JobKind::UpdateTwin
            && succeed_when
                .iter()
                .flat_map(Program::lookups)
                .any(|lookup| matches!(lookup, Lookup::Desired(_)));
        let partial = |known: FieldKind| {
            let assume = |condition: &Program, outcome| {
                let is_unknown = |lookup: &Lookup| FieldKind::of(lookup, condition.source) > known;
                condition.assuming(is_unknown, outcome)
            };
            Partial {
                succeed_when: succeed_when.as_ref().map(|one| assume(one, true)),
                fail_when: fail_when.as_ref().map(|one| assume(one, false)),
            }
        };
        Ok(Self {
            by_written: partial(FieldKind::Written),
            by_activity: partial(FieldKind::Activity),
            has_soak: rollout.soak_seconds > 0,
            succeed_when,
            fail_when,
            sent: scalars(&template).into_iter().collect(),
            depends_on_update,
        })
    }

    /// Returns an error if `failWhen` holds for the properties reported since the target's attempt began, whatever its
    /// connection and activity are.
    pub(super) fn failure(&self, record: &TargetRecord, twin: &TwinRow<'_>) -> Option<TargetError> {
        failure(self.by_written.fail_when.as_ref()?, record, twin)
    }

    /// Returns an error if a target that has succeeded meets `failWhen`, or has stopped meeting `succeedWhen`. Considers
    /// only the fields up to the kind `known`.
    pub(super) fn regression(
        &self,
        record: &TargetRecord,
        twin: &TwinRow<'_>,
        known: FieldKind,
    ) -> Option<TargetError> {
        let (succeed_when, fail_when) = match known {
            FieldKind::Written => (&self.by_written.succeed_when, &self.by_written.fail_when),
            FieldKind::Activity => (&self.by_activity.succeed_when, &self.by_activity.fail_when),
            FieldKind::Connection => (&self.succeed_when, &self.fail_when),
        };
        let failed = fail_when
            .as_ref()
            .and_then(|condition| failure(condition, record, twin));
        failed.or_else(|| {
            let has_reverted = self.has_soak && !twin.matches(succeed_when.as_ref()?);
            has_reverted.then(|| {
                let reason = "succeedWhen stopped holding during the soak";
                let reason = self.with_reported(reason, record, twin);
                TargetError::new(TargetFault::ReportedFailure, reason)
            })
        })
    }

    /// Returns the error of a target that has not met `succeedWhen` within `seconds`.
    pub(super) fn timeout(
        &self,
        record: &TargetRecord,
        twin: &TwinRow<'_>,
        seconds: u32,
    ) -> TargetError {
        let reason = format!("succeedWhen did not hold within {seconds} s");
        let reason = self.with_reported(&reason, record, twin);
        TargetError::new(TargetFault::TimedOut, reason)
    }

    /// Appends the reported values that `succeedWhen` reads to `reason`.
    fn with_reported(&self, reason: &str, record: &TargetRecord, twin: &TwinRow<'_>) -> String {
        let since = record.started_at.unwrap_or(Timestamp::MAX);
        let values = self
            .succeed_when
            .as_ref()
            .and_then(|one| reported::describe(twin.twin().reported, one.lookups(), since));
        values.map_or_else(|| reason.to_owned(), |values| format!("{reason}; {values}"))
    }

    /// Returns whether either condition reads a field of this kind.
    pub(super) fn reads(&self, kind: FieldKind) -> bool {
        self.any_lookup(|lookup, condition| FieldKind::of(lookup, condition.source) == kind)
    }

    /// Returns whether either condition asks if the device is still in service, which a deleted device is not.
    pub(super) fn requires_presence(&self) -> bool {
        self.any_lookup(|lookup, condition| {
            *lookup == Lookup::Field(RootField::Status)
                || FieldKind::of(lookup, condition.source) != FieldKind::Written
        })
    }

    /// Returns whether `succeedWhen` can become true without a change that the change feed reports.
    pub(super) fn needs_polling(&self) -> bool {
        self.succeed_when
            .as_ref()
            .is_some_and(|condition| FieldKind::of_condition(condition) != FieldKind::Written)
    }

    fn any_lookup(&self, predicate: impl Fn(&Lookup, &Program) -> bool) -> bool {
        let mut conditions = self.succeed_when.iter().chain(&self.fail_when);
        conditions.any(|one| one.lookups().iter().any(|lookup| predicate(lookup, one)))
    }

    pub(super) fn meets_succeed_when(&self, twin: &TwinRow<'_>) -> bool {
        self.succeed_when
            .as_ref()
            .is_some_and(|condition| twin.matches(condition))
    }

    /// Returns whether the target has succeeded. If the twin meets both conditions, the success must be from the
    /// current attempt and the failure from before it.
    pub(super) fn has_succeeded(&self, record: &TargetRecord, twin: &TwinRow<'_>) -> bool {
        if !self.meets_succeed_when(twin) {
            return false;
        }
        let latest = self
            .lookups()
            .filter_map(|lookup| reported_at(twin, lookup))
            .max();
        let has_started = record.started_at.is_some();
        let is_fresh = has_started && latest >= record.started_at;
        // Only a target that has started is checked again when its soak ends.
        let fail_when = if has_started {
            &self.by_written.fail_when
        } else {
            &self.fail_when
        };
        if fail_when.as_ref().is_some_and(|one| twin.matches(one)) {
            return is_fresh && self.failure(record, twin).is_none();
        }
        if has_started {
            return is_fresh || self.reports_any(twin, is_version);
        }
        // The target has not started. A reported version or number (such as a build number) counts as success, unless
        // `succeedWhen` reads desired properties that this job may change. The caller excludes targets that still have
        // an older job's desired values.
        self.reports_any(twin, |value| {
            !self.depends_on_update && (is_version(value) || value.is_number())
        })
    }

    /// For a target that meets `succeedWhen` before it starts, returns whether the job can complete it without waiting
    /// for a new report.
    pub(super) fn is_up_to_date(&self, twin: &TwinRow<'_>) -> bool {
        !self.depends_on_update && self.reports_any(twin, is_version)
    }

    /// Examines the reported scalars that `succeedWhen` reads. Returns `true` if there are none, or if one of them
    /// equals a value that the job sends or satisfies `predicate`. Any other value, such as the status `"done"`, does
    /// not show success, because it may be left over from an earlier rollout.
    fn reports_any(&self, twin: &TwinRow<'_>, predicate: impl Fn(&Value) -> bool) -> bool {
        let values = Vec::from_iter(
            self.lookups()
                .filter_map(|lookup| reported_scalar(twin, lookup)),
        );
        values.is_empty()
            || values.iter().any(|value| {
                predicate(value) || scalars(value).iter().any(|text| self.sent.contains(text))
            })
    }

    fn lookups(&self) -> impl Iterator<Item = &Lookup> {
        self.succeed_when.iter().flat_map(Program::lookups)
    }
}

/// Returns an error if the condition `fail_when` holds for the properties reported since the target's attempt began.
fn failure(fail_when: &Program, record: &TargetRecord, twin: &TwinRow<'_>) -> Option<TargetError> {
    let start = record.started_at?;
    if let TargetState::Awaiting {
        reported_version, ..
    } = record.state
        && twin.twin().reported_version <= reported_version
    {
        return None;
    }
    let is_current = |lookup: &Lookup| reported_at(twin, lookup).is_none_or(|at| at >= start);
    // `matches_visible` treats values reported before the attempt as undefined, which could satisfy
    // `NOT IS_DEFINED(…)`, so the unfiltered twin must match too.
    let is_met = twin.matches(fail_when) && twin.matches_visible(fail_when, is_current);
    is_met.then(|| {
        let values = reported::describe(twin.twin().reported, fail_when.lookups(), start);
        let reason = values.unwrap_or_else(|| "met the failure condition".to_owned());
        TargetError::new(TargetFault::ReportedFailure, reason)
    })
}

/// Returns whether the value is a string with a digit, as versions and digests are.
fn is_version(value: &Value) -> bool {
    value
        .as_str()
        .is_some_and(|text| text.bytes().any(|byte| byte.is_ascii_digit()))
}

fn scalars(value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) => fields.values().flat_map(scalars).collect(),
        Value::Array(values) => values.iter().flat_map(scalars).collect(),
        Value::String(text) => vec![text.clone()],
        other => vec![other.to_string()],
    }
}

fn reported_scalar(twin: &TwinRow<'_>, lookup: &Lookup) -> Option<Value> {
    let Lookup::Reported(path) = lookup else {
        return None;
    };
    match twin
        .twin()
        .reported
        .lookup(path.iter().map(String::as_str))?
    {
        ValueRef::Object(_) | ValueRef::Array(_) => None,
        scalar => serde_json::to_value(scalar).ok(),
    }
}

/// Returns when a reported property was last written. `None` for an absent property, and for any other path.
fn reported_at(twin: &TwinRow<'_>, lookup: &Lookup) -> Option<Timestamp> {
    let Lookup::Reported(path) = lookup else {
        return None;
    };
    let (name, parents) = path.split_last()?;
    match twin
        .twin()
        .reported
        .lookup(parents.iter().map(String::as_str))?
    {
        ValueRef::Object(parent) => Some(parent.entry(name)?.stamp?.at),
        _ => None,
    }
}
