//! Evaluates a rollout's `succeedWhen` and `failWhen` for one target.

use roost_model::job::{Rollout, TargetError, TargetFault, TargetRecord, TargetState};
use roost_model::query::{Lookup, Program, Source};
use roost_model::twin::ValueRef;
use roost_model::{ErrorCode, Timestamp};
use roost_partition::TwinRow;

use crate::wire::error::Refused;

#[derive(Debug)]
pub(super) struct Conditions {
    succeed_when: Option<Program>,
    fail_when: Option<Program>,
}

impl Conditions {
    pub(super) fn new(rollout: &Rollout, source: Source) -> Result<Self, Refused> {
        let [succeed_when, fail_when] = rollout
            .conditions(source)
            .map_err(|error| Refused::rejected(ErrorCode::ArgumentInvalid, error.0))?;
        Ok(Self {
            succeed_when,
            fail_when,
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
        // The whole twin must match too, or hiding a value would satisfy `NOT IS_DEFINED(…)`.
        let holds = twin.matches(condition) && twin.matches_visible(condition, is_current);
        holds.then(|| TargetError::new(TargetFault::ReportedFailure, "failWhen holds"))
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
        if self
            .fail_when
            .as_ref()
            .is_none_or(|condition| !twin.matches(condition))
        {
            return true;
        }
        let lookups = self.succeed_when.iter().flat_map(Program::lookups);
        let latest = lookups.filter_map(|lookup| reported_at(twin, lookup)).max();
        record.started_at.is_some()
            && latest >= record.started_at
            && self.failure(record, twin).is_none()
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
