//! Finds the targets of a rollout whose reported properties show a failure.
//!
//! The tasks that run jobs and the [soak watchers](super::soak) read a twin some time after it has changed, and would
//! miss a failure that the next report overwrites. So a watched target is also checked before each of its reports is
//! proposed.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::job::{
    JobId, JobShare, JobSpec, TargetError, TargetFault, TargetRecord, TargetState,
};
use roost_model::{Identity, Timestamp};
use roost_partition::{PartitionError, Reader, StepAction, TargetStep, TwinRow};

use super::conflicts::{Conflicts, Precedence};
use super::rules::Rules;
use crate::leader::Leadership;
use crate::wire::error::{Refused, storage_error};

/// The retry limit. A record changes at most twice between two reports: on the method's response, and on success.
const MAX_CONFLICTS: usize = 2;

/// Detects the failures of one rollout's targets in one partition.
#[derive(Debug)]
pub(super) struct FailureCheck {
    id: JobId,
    number: u64,
    pub(super) rules: Rules,
    conflicts: Mutex<Arc<Conflicts>>,
}

/// The rollouts that watch one identity.
pub(in crate::leader) struct Watched<'a> {
    leadership: &'a Leadership,
    identity: &'a Identity,
    checks: Vec<Arc<FailureCheck>>,
}

impl FailureCheck {
    pub(super) fn new(share: &JobShare, spec: JobSpec) -> Result<Self, Refused> {
        Ok(Self {
            id: share.id.clone(),
            number: share.number,
            conflicts: Mutex::new(Arc::new(Conflicts::new(share, &spec))),
            rules: Rules::new(spec)?,
        })
    }

    /// Returns whether the target has succeeded and is still in its soak, the period in which it is watched for
    /// regressions.
    pub(super) fn is_soaking(
        &self,
        share: &JobShare,
        record: &TargetRecord,
        now: Timestamp,
    ) -> bool {
        let rollout = &self.rules.rollout;
        let wave = share.directive.wave;
        let is_last_wave = wave as usize >= rollout.waves.len();
        let soak = Duration::from_secs(rollout.soak_seconds.into());
        // The last wave may stay open for weeks, so each of its targets soaks from its own success.
        record.state == TargetState::Completed
            && record.attempts > 0
            && record.wave == wave
            && (!is_last_wave || now.since(record.updated_at) < soak)
    }

    /// Updates the conflicts with the jobs that have started since the last call.
    pub(super) async fn refresh(&self, leadership: &Leadership) -> Result<(), Refused> {
        let cached = Arc::clone(&self.conflicts.lock());
        let current = leadership.refresh_conflicts(&cached).await?;
        *self.conflicts.lock() = current;
        Ok(())
    }

    /// Returns a step for each running or soaking target that has failed, unless it is deleted or superseded.
    pub(super) fn steps(
        &self,
        reader: &Reader,
        targets: &[(Identity, TargetRecord)],
        now: Timestamp,
    ) -> Result<Vec<TargetStep>, PartitionError> {
        let conflicts = Arc::clone(&self.conflicts.lock());
        let identities = Vec::from_iter(targets.iter().map(|(identity, _)| identity.clone()));
        let steps = reader.map_twins(&identities, |index, twin| {
            let (identity, record) = &targets[index];
            let twin = twin.filter(|twin| twin.generation() == record.generation)?;
            let action = self.action(record, twin, now)?;
            match conflicts.precedence(reader, twin) {
                Ok(Precedence::Superseded(_)) => None,
                other => Some(other.map(|_| TargetStep {
                    identity: identity.clone(),
                    version: record.version,
                    action,
                })),
            }
        })?;
        steps.into_iter().flatten().collect()
    }

    fn action(
        &self,
        record: &TargetRecord,
        twin: &TwinRow<'_>,
        now: Timestamp,
    ) -> Option<StepAction> {
        let conditions = &self.rules.conditions;
        let failure = conditions.failure(record, twin);
        if record.state != TargetState::Completed {
            return Some(self.rules.fail(now, record, failure?, None));
        }
        let error = failure.or_else(|| {
            let has_reverted =
                self.rules.rollout.soak_seconds > 0 && !conditions.meets_succeed_when(twin);
            let reason = "succeedWhen stopped holding during the soak";
            has_reverted.then(|| TargetError::new(TargetFault::ReportedFailure, reason))
        })?;
        Some(StepAction::Set {
            state: TargetState::Failed,
            response: None,
            error: Some(error),
        })
    }

    /// Returns this partition's part of the job and the target's record, if the target is running or soaking.
    fn watched_target(
        &self,
        leadership: &Leadership,
        identity: &Identity,
    ) -> Result<Option<(JobShare, TargetRecord)>, Refused> {
        let reader = leadership.reader();
        let Some(record) = reader
            .target_record(&self.id, identity)
            .map_err(storage_error)?
        else {
            return Ok(None);
        };
        let is_running = matches!(
            record.state,
            TargetState::Calling { .. } | TargetState::Awaiting { .. }
        );
        let share = reader
            .job_share(&self.id)
            .map_err(storage_error)?
            .filter(|share| {
                share.number == self.number
                    && share.directive.mode.is_open()
                    && (is_running || self.is_soaking(share, &record, leadership.now()))
            });
        Ok(share.map(|share| (share, record)))
    }
}

impl<'a> Watched<'a> {
    /// Returns whether any rollout checks the reports of this partition.
    pub(in crate::leader) fn has_rollouts(leadership: &Leadership) -> bool {
        !leadership.state.jobs.failure_checks.lock().is_empty()
    }

    /// Returns `None` if no rollout watches the identity. Reads nothing in a partition without rollouts.
    pub(in crate::leader) fn find(
        leadership: &'a Leadership,
        identity: &'a Identity,
    ) -> Result<Option<Self>, Refused> {
        let open = Vec::from_iter(
            leadership
                .state
                .jobs
                .failure_checks
                .lock()
                .values()
                .cloned(),
        );
        let mut checks = Vec::new();
        for check in open {
            if check.watched_target(leadership, identity)?.is_some() {
                checks.push(check);
            }
        }
        Ok((!checks.is_empty()).then_some(Self {
            leadership,
            identity,
            checks,
        }))
    }

    /// Commits the failures that the identity's current twin shows.
    pub(in crate::leader) async fn commit_failures(&self) -> Result<(), Refused> {
        let leadership = self.leadership;
        for check in &self.checks {
            check.refresh(leadership).await?;
            for _ in 0..=MAX_CONFLICTS {
                let Some((share, record)) = check.watched_target(leadership, self.identity)? else {
                    break;
                };
                let target = [(self.identity.clone(), record)];
                let steps = check
                    .steps(leadership.reader(), &target, leadership.now())
                    .map_err(storage_error)?;
                if steps.is_empty() {
                    break;
                }
                leadership
                    .propose_steps(&share, [None, None], steps)
                    .await?;
            }
        }
        Ok(())
    }
}
