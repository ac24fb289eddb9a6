//! Moves targets of a job from one state to the next.
//!
//! A step applies only to the record version that the leader read, and a twin changes in the same write as its record.
//! A repeated entry is therefore a no-op.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::job::{
    JobId, JobShare, MethodResponse, ShareMode, TargetError, TargetRecord, TargetState,
};
use roost_model::twin::{SectionChange, TwinLimits};
use roost_model::{Identity, Patch, Precondition, identity_key};

use super::JobOutcome;
use crate::context::{Context, Stop};
use crate::desired_change::DesiredChange;
use crate::error::PartitionError;
use crate::op::update_twin::UpdateTwin;
use crate::rules::ApplyRules;
use crate::table::job;
use crate::table::target_record::ApplyFailure;

/// Applies a batch of steps. Never refused, but a step that starts a target is skipped unless the job is running and
/// this partition may start more targets.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StepTargets {
    pub id: JobId,
    pub number: u64,
    /// The job's twin update, if a step needs it.
    pub tags: Option<Patch>,
    pub desired: Option<Patch>,
    pub limits: TwinLimits,
    pub steps: Vec<TargetStep>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TargetStep {
    pub identity: Identity,
    /// The record version that the leader read.
    pub version: u32,
    pub action: StepAction,
}

/// The change that a step makes to its target. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum StepAction {
    /// Starts an attempt by updating the twin.
    Patch {
        /// Overrides the job's patch with one that contains this target's links.
        desired: Option<Patch>,
        /// How long to wait for `succeedWhen`. With `None`, the target completes immediately.
        timeout: Option<Duration>,
    },
    /// Starts an attempt. The leader then calls the method.
    Call,
    /// Rolls back an attempt whose call never reached the device.
    Undo(TargetState),
    /// Sets the record's state and error, and its response if there is a new one.
    Set {
        state: TargetState,
        response: Option<MethodResponse>,
        error: Option<TargetError>,
    },
}

impl StepTargets {
    pub(super) fn apply(mut self, context: &mut Context<'_>) -> Result<JobOutcome, PartitionError> {
        let mut taken = Vec::new();
        let mut desired = Vec::new();
        let Some(mut share) = context.share(&self.id, self.number)? else {
            return Ok(JobOutcome::Changed { taken, desired });
        };
        for TargetStep {
            identity,
            version,
            action,
        } in std::mem::take(&mut self.steps)
        {
            let found = context.target_record(&self.id, &identity)?;
            let found = found.filter(|record| record.version == version);
            let Some(before) =
                found.filter(|record| permits(&share, record, &action, context.rules))
            else {
                taken.push(false);
                continue;
            };
            let mut record = before.clone();
            let mut failure = None;
            match action {
                StepAction::Undo(state) => {
                    record.state = state;
                    record.attempts = record.attempts.saturating_sub(1);
                    record.started_at = record.started_at.filter(|_| record.attempts > 0);
                }
                StepAction::Set {
                    state,
                    response,
                    error,
                } => {
                    record.state = state;
                    record.error = error;
                    record.response = response.or(record.response);
                    if state == TargetState::Completed && share.directive.wave > 0 {
                        // The twin may have changed since the leader read it, so check it again before the next wave.
                        context.record_change(&identity);
                    }
                }
                start => match self.start(context, &share, &identity, &mut record, start)? {
                    Ok(change) => desired.extend(change.map(|change| (identity.clone(), change))),
                    Err(cause) => failure = Some(cause),
                },
            }
            context.put_target_record(&mut share, &identity, Some(&before), record, failure)?;
            taken.push(failure.is_none());
        }
        context.put_share(&share);
        Ok(JobOutcome::Changed { taken, desired })
    }

    fn start(
        &self,
        context: &mut Context<'_>,
        share: &JobShare,
        identity: &Identity,
        record: &mut TargetRecord,
        action: StepAction,
    ) -> Result<Result<Option<DesiredChange>, ApplyFailure>, PartitionError> {
        if context
            .identity(identity)?
            .is_none_or(|found| found.generation != record.generation)
        {
            return Ok(Err(ApplyFailure::NotFound));
        }
        if record.attempts == 0 {
            record.wave = share.directive.wave;
            record.started_at = Some(context.at);
        } else if context.rules.times_each_attempt {
            record.started_at = Some(context.at);
        }
        record.attempts = record.attempts.saturating_add(1);
        record.response = None;
        record.error = record.error.take().filter(TargetError::is_superseded);
        if share.has_links {
            let mut suffix = job::link_suffix(share.number, record.generation);
            let first: Option<(JobId, Identity)> = context.job_row(&suffix)?;
            if context.rules.separates_links && first.is_some_and(|(_, first)| first != *identity) {
                suffix.extend(identity_key(identity));
            }
            context.put_job_row(&suffix, &(&share.id, identity));
        }
        let StepAction::Patch { desired, timeout } = action else {
            let reported_version = context.twin(identity)?.view().reported_version;
            record.state = TargetState::Calling { reported_version };
            return Ok(Ok(None));
        };
        let update = UpdateTwin {
            identity: identity.clone(),
            precondition: Precondition::None,
            replace: false,
            tags: self.tags.clone().map(SectionChange::Merge),
            desired: desired
                .or_else(|| self.desired.clone())
                .map(SectionChange::Merge),
            limits: self.limits,
        };
        let updated = match update.apply(context) {
            Ok(updated) => updated,
            Err(Stop::Failed(error)) => return Err(error),
            Err(Stop::Rejected(error)) => {
                return Ok(Err(ApplyFailure::TwinUpdate(error.to_rejection())));
            }
        };
        record.state = timeout.map_or(TargetState::Completed, |timeout| TargetState::Awaiting {
            deadline: context.at.saturating_add(timeout),
            reported_version: updated.twin.view().reported_version,
        });
        Ok(Ok(updated.desired))
    }
}

fn permits(
    share: &JobShare,
    record: &TargetRecord,
    action: &StepAction,
    rules: ApplyRules,
) -> bool {
    match (action, record.state) {
        (StepAction::Set { state, .. }, TargetState::Completed) => {
            *state == TargetState::Failed && rules.fails_completed_targets
        }
        (_, TargetState::Failed | TargetState::Canceled) => false,
        (StepAction::Set { .. }, _) | (StepAction::Undo(_), TargetState::Calling { .. }) => true,
        (StepAction::Undo(_), _) => false,
        (_, TargetState::Pending) => share.room() > 0,
        (_, TargetState::Retrying { .. }) => share.directive.mode == ShareMode::Run,
        _ => false,
    }
}
