//! Processes one batch of a job's targets: examines them, commits their steps (state changes), and makes the method
//! calls whose steps were applied.

use std::sync::Arc;

use roost_model::Identity;
use roost_model::job::{JobAction, JobId, JobKind, TargetError, TargetRecord, TargetState};
use roost_model::throttle::OperationClass;
use roost_partition::{PartitionError, Reader, SessionState, StepAction, TargetStep};

use super::{BATCH_TARGETS, MAX_READY, Runner};
use crate::leader::jobs::call::{Call, CallResult};
use crate::leader::jobs::conflicts::{Conflicts, Precedence};
use crate::leader::jobs::link_binding::{call_credential, store_credential, target_binding};
use crate::leader::jobs::rules::{
    Decision, RoundContext, Rules, Target, UNREACHABLE_BACKOFF, patches,
};
use crate::leader::jobs::steps::is_patch;
use crate::wire::error::{Refused, storage_error};

/// The result of examining one identity.
enum Evaluation {
    /// The identity is not a target, or has finished.
    Skip,
    /// The identity newly matches a continuous job.
    NewTarget,
    Target(
        Box<(TargetRecord, Option<SessionState>, Precedence)>,
        Decision,
    ),
}

/// The starts of targets that newer jobs have partly superseded, grouped by the update that remains.
#[derive(Default)]
struct PartialStarts(Vec<(JobAction, Vec<TargetStep>)>);

impl PartialStarts {
    /// Adds two steps: one stores the newer job's id in the record, and the next starts the target.
    fn add(
        &mut self,
        newer: &JobId,
        remaining: JobAction,
        state: TargetState,
        mut start: TargetStep,
    ) {
        let mark_superseded = TargetStep {
            identity: start.identity.clone(),
            version: start.version,
            action: StepAction::Set {
                state,
                response: None,
                error: Some(TargetError::superseded(newer)),
            },
        };
        start.version = start.version.wrapping_add(1);
        match self.0.iter_mut().find(|(action, _)| *action == remaining) {
            Some((_, steps)) => steps.extend([mark_superseded, start]),
            None => self.0.push((remaining, vec![mark_superseded, start])),
        }
    }
}

impl Runner {
    /// Decides and commits the next step of each identity. Returns whether anything was committed.
    pub(super) async fn examine(&mut self, mut identities: Vec<Identity>) -> Result<bool, Refused> {
        identities.retain(|identity| !self.calling.contains(identity));
        if identities.is_empty() {
            return Ok(false);
        }
        if self.share.kind == JobKind::InvokeMethod {
            return Box::pin(self.step(identities)).await;
        }
        let leadership = self.leadership.clone();
        let mut is_in_flight = leadership.state.jobs.twin_writer.lock().await;
        if std::mem::replace(&mut *is_in_flight, true) {
            // Proposals are applied in order, so an empty one waits for the steps of a runner that has failed.
            leadership
                .propose_steps(&self.share, [None, None], Vec::new())
                .await?;
        }
        self.conflicts = leadership.refresh_conflicts(&self.conflicts).await?;
        let has_committed = Box::pin(self.step(identities)).await?;
        *is_in_flight = false;
        Ok(has_committed)
    }

    async fn read_evaluations(
        &self,
        identities: Vec<Identity>,
    ) -> Result<Vec<(Identity, Evaluation)>, Refused> {
        let rules = Arc::clone(&self.rules);
        let conflicts = Arc::clone(&self.conflicts);
        let round_context = self.round_context()?;
        let found = self.leadership.read(move |reader| {
            let evaluations =
                evaluate_targets(reader, &rules, &conflicts, &round_context, &identities)?;
            Ok(Vec::from_iter(identities.into_iter().zip(evaluations)))
        });
        found.await
    }

    /// Counts an attempt against the hub's rate limit. If the limit is exceeded, returns `false` and schedules the
    /// target to be examined again.
    fn admit_attempt(&mut self, identity: &Identity, record: &TargetRecord) -> bool {
        let class = match self.share.kind {
            JobKind::InvokeMethod => OperationClass::Method,
            _ => OperationClass::Twin,
        };
        if !self.is_throttled && self.leadership.context.try_pace(class) {
            return true;
        }
        self.is_throttled = true;
        if record.attempts == 0 {
            self.enqueue_ready(identity.clone());
        } else {
            self.pending.is_requested = true;
            self.running.is_requested = true;
        }
        false
    }

    async fn step(&mut self, identities: Vec<Identity>) -> Result<bool, Refused> {
        let evaluations = self.read_evaluations(identities).await?;
        let mut partial = PartialStarts::default();
        let mut steps = Vec::new();
        let mut calls = Vec::new();
        let mut joining = Vec::new();
        let mut allowed_starts = self.share.room();
        for (identity, evaluation) in evaluations {
            let (target, decision) = match evaluation {
                Evaluation::Target(target, decision) => (target, decision),
                Evaluation::NewTarget => {
                    joining.push(identity);
                    continue;
                }
                Evaluation::Skip => continue,
            };
            let (record, session, precedence) = *target;
            let action = match decision {
                Decision::Wait => continue,
                Decision::RecheckAt(at) => {
                    self.schedule_recheck(at);
                    continue;
                }
                Decision::Start(..) if record.attempts == 0 && allowed_starts == 0 => {
                    self.enqueue_ready(identity);
                    continue;
                }
                Decision::Start(..) if !self.admit_attempt(&identity, &record) => continue,
                Decision::Start(action, payload) => {
                    allowed_starts -= u64::from(record.attempts == 0);
                    let call = self.build_call(&identity, session, payload);
                    calls.extend(call.map(|call| (steps.len(), call)));
                    action
                }
                Decision::Step(action) => {
                    // Rescan: a target called by an earlier runner may now wait for a report that it has already sent.
                    self.running.is_requested |=
                        matches!(record.state, TargetState::Calling { .. });
                    action
                }
            };
            let step = TargetStep {
                identity,
                version: record.version,
                action,
            };
            match precedence {
                Precedence::Partial(newer, remaining) if is_patch(&step) => {
                    partial.add(&newer, remaining, record.state, step)
                }
                _ => steps.push(step),
            }
        }
        let has_committed = !steps.is_empty() || !partial.0.is_empty() || !joining.is_empty();
        for (remaining, steps) in partial.0 {
            self.commit_steps(steps, Some(&remaining)).await?;
        }
        let applied = self.commit_steps(steps, None).await?;
        for (_, call) in calls
            .into_iter()
            .filter(|(step, _)| applied.get(*step) == Some(&true))
        {
            self.spawn_call(call)?;
        }
        if !joining.is_empty() {
            self.add_targets(joining.clone(), None).await?;
            joining
                .into_iter()
                .for_each(|identity| self.enqueue_ready(identity));
            self.pending.is_requested = true;
        }
        Ok(has_committed)
    }

    /// Commits `results` and those of other finished calls. Returns whether there were any.
    pub(super) async fn commit_results(
        &mut self,
        mut results: Vec<(Identity, TargetRecord, CallResult)>,
    ) -> Result<bool, Refused> {
        while results.len() < BATCH_TARGETS
            && let Some(result) = self.calls.try_join_next()
        {
            results.push(result.map_err(|_| Refused::Unknown)?);
        }
        let now = self.leadership.now();
        let has_results = !results.is_empty();
        let mut steps = Vec::new();
        let mut unfinished = Vec::new();
        for (identity, record, result) in results {
            let action = self.rules.after_call(now, &record, result);
            match &action {
                StepAction::Undo(_) if self.share.directive.mode.is_open() => {
                    self.schedule_recheck(now.saturating_add(UNREACHABLE_BACKOFF));
                }
                StepAction::Set { state, .. } if state.has_ended() => {}
                // Examine the target again, because its changes were ignored during the call.
                _ => unfinished.push(identity.clone()),
            }
            self.calling.remove(&identity);
            steps.push(TargetStep {
                identity,
                version: record.version,
                action,
            });
        }
        self.commit_steps(steps, None).await?;
        self.examine(unfinished).await.map(|_| has_results)
    }

    /// Commits the steps and reloads this partition's job state. Returns whether each step was applied. `action`, if
    /// given, replaces the job's action.
    async fn commit_steps(
        &mut self,
        mut steps: Vec<TargetStep>,
        action: Option<&JobAction>,
    ) -> Result<Vec<bool>, Refused> {
        if steps.is_empty() {
            return Ok(Vec::new());
        }
        let limits = self.leadership.context.limits();
        let action = action.unwrap_or(&self.rules.spec.action);
        let patches = steps.iter().any(is_patch).then(|| patches(action, &limits));
        // The hub's limits may have been lowered since the job was created.
        let patches = patches
            .transpose()
            .unwrap_or_else(|error| {
                for step in steps.iter_mut().filter(|step| is_patch(step)) {
                    let state = TargetState::Failed;
                    let error = Some(error.clone());
                    step.action = StepAction::Set {
                        state,
                        response: None,
                        error,
                    };
                }
                None
            })
            .unwrap_or_default();
        let applied = self
            .leadership
            .propose_steps(&self.share, patches, steps)
            .await?;
        // A newer directive from the coordinator was applied first and invalidated some starts.
        if applied.contains(&false) {
            self.pending.is_requested = true;
            self.running.is_requested = true;
        }
        self.refresh().map(|_| applied)
    }

    fn enqueue_ready(&mut self, identity: Identity) {
        if self.ready.len() >= MAX_READY {
            self.pending.is_requested = true;
        } else if !self.ready.contains(&identity) {
            self.ready.push_back(identity);
        }
    }

    fn build_call(
        &self,
        identity: &Identity,
        session: Option<SessionState>,
        payload: Option<String>,
    ) -> Option<Call> {
        let JobAction::InvokeMethod {
            name,
            response_timeout,
            ..
        } = &self.rules.spec.action
        else {
            return None;
        };
        let session = session?;
        Some(Call {
            identity: identity.clone(),
            node: session.node,
            epoch: session.epoch,
            name: name.clone(),
            payload: payload?,
            timeout: *response_timeout,
        })
    }

    fn spawn_call(&mut self, call: Call) -> Result<(), Refused> {
        let leadership = self.leadership.clone();
        let identity = call.identity.clone();
        let record = self
            .leadership
            .reader()
            .target_record(&self.share.id, &identity);
        let record = record.map_err(storage_error)?.ok_or(Refused::Unknown)?;
        let reader = leadership.reader();
        let session = reader.session(&identity);
        let credential = call_credential(reader, &self.rules.spec, &identity, session.as_ref())
            .map_err(storage_error)?;
        self.calling.insert(identity.clone());
        self.calls.spawn(async move {
            if let Some(credential) = credential
                && store_credential(&leadership, &identity, &credential)
                    .await
                    .is_err()
            {
                return (identity, record, CallResult::NotCalled);
            }
            (identity, record, call.invoke(&leadership.context).await)
        });
        Ok(())
    }

    fn round_context(&self) -> Result<RoundContext, Refused> {
        let context = &self.leadership.context;
        let mut reachable = context.nodes();
        reachable.retain(|node| context.is_reachable(*node));
        Ok(RoundContext {
            now: self.leadership.now(),
            share: self.share.clone(),
            partition: self.leadership.partition(),
            hub: context.link_host().ok_or(Refused::Unknown)?,
            limits: context.limits(),
            reachable,
        })
    }
}

fn evaluate_targets(
    reader: &Reader,
    rules: &Rules,
    conflicts: &Conflicts,
    round_context: &RoundContext,
    identities: &[Identity],
) -> Result<Vec<Evaluation>, PartitionError> {
    let share = &round_context.share;
    let join_condition = rules
        .selection
        .condition
        .as_ref()
        .filter(|_| share.is_continuous && share.directive.mode.is_open());
    let evaluations = reader.map_twins(identities, |index, twin| {
        Ok(match reader.target_record(&share.id, &identities[index])? {
            None if twin
                .zip(join_condition)
                .is_some_and(|(twin, condition)| twin.matches(condition)) =>
            {
                Evaluation::NewTarget
            }
            Some(record) if !record.state.has_ended() => {
                let session = reader.session(&identities[index]);
                let mut precedence = Precedence::Unaffected;
                let mut is_outdated = false;
                if let Some(twin) = twin {
                    precedence = conflicts.precedence(reader, twin)?;
                    is_outdated = record.attempts == 0
                        && rules.conditions.meets_succeed_when(twin)
                        && conflicts.has_outdated_values(reader, twin)?;
                }
                let link_binding =
                    target_binding(reader, &rules.spec, &identities[index], session.as_ref())?;
                let decision = rules.decide(
                    round_context,
                    &Target {
                        record: &record,
                        twin,
                        session: session.as_ref(),
                        precedence: &precedence,
                        is_outdated,
                        link_binding,
                    },
                );
                Evaluation::Target(Box::new((record, session, precedence)), decision)
            }
            _ => Evaluation::Skip,
        })
    });
    evaluations?.into_iter().collect()
}
