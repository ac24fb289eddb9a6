//! Evaluates a rollout's `succeedWhen` and `failWhen` for one target.

use std::collections::BTreeSet;

use roost_model::job::{JobKind, JobSpec, TargetError, TargetFault, TargetRecord, TargetState};
use roost_model::query::{Lookup, Program};
use roost_model::twin::ValueRef;
use roost_model::{ErrorCode, Timestamp};
use roost_partition::TwinRow;
use serde_json::Value;

use crate::wire::error::Refused;

#[derive(Debug)]
pub(super) struct Conditions {
    succeed_when: Option<Program>,
    fail_when: Option<Program>,
    /// The scalars in the job's desired properties or payload, as text.
    sent: BTreeSet<String>,
    /// Whether `succeedWhen` reads desired properties, which the job's own update may change.
    depends_on_update: bool,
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
        Ok(Self {
            succeed_when,
            fail_when,
            sent: scalars(&template).into_iter().collect(),
            depends_on_update,
        })
    }

    /// Returns an error if `failWhen` holds for the properties reported since the target's attempt began.
    pub(super) fn failure(&self, record: &TargetRecord, twin: &TwinRow<'_>) -> Option<TargetError> {
        let condition = self.fail_when.as_ref()?;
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
        let is_met = twin.matches(condition) && twin.matches_visible(condition, is_current);
        is_met.then(|| TargetError::new(TargetFault::ReportedFailure, "failWhen holds"))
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
        if self
            .fail_when
            .as_ref()
            .is_some_and(|condition| twin.matches(condition))
        {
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
