//! One batch of a runner: examines targets, commits their steps, and makes the calls whose steps were applied.

use std::sync::Arc;

use roost_model::Identity;
use roost_model::job::{JobAction, TargetRecord, TargetState};
use roost_partition::{
    JobCommand, PartitionError, Reader, SessionState, StepAction, StepTargets, TargetStep,
};

use super::{BATCH_TARGETS, MAX_READY, Runner};
use crate::leader::jobs::call::{Call, CallResult};
use crate::leader::jobs::rules::{Decision, Moment, Rules, Target, UNREACHABLE_BACKOFF};
use crate::wire::error::{Refused, damaged};

/// The result of examining one identity.
enum Finding {
    /// The identity is not a target, or has finished.
    Nothing,
    /// The identity newly matches a continuous job.
    Joins,
    Target(Box<(TargetRecord, Option<SessionState>)>, Decision),
}

impl Runner {
    /// Decides and commits the next step of each identity. Returns whether anything was committed.
    pub(super) async fn examine(&mut self, mut identities: Vec<Identity>) -> Result<bool, Refused> {
        identities.retain(|identity| !self.calling.contains(identity));
        if identities.is_empty() {
            return Ok(false);
        }
        let rules = Arc::clone(&self.rules);
        let moment = self.moment()?;
        let found = self
            .leadership
            .read(move |reader| Ok((look(reader, &rules, &moment, &identities)?, identities)));
        let (findings, identities) = found.await?;

        let mut steps = Vec::new();
        let mut calls = Vec::new();
        let mut joining = Vec::new();
        let mut room = self.share.room();
        for (identity, finding) in identities.into_iter().zip(findings) {
            let (known, decision) = match finding {
                Finding::Target(known, decision) => (known, decision),
                Finding::Joins => {
                    joining.push(identity);
                    continue;
                }
                Finding::Nothing => continue,
            };
            let ((record, session), step) = (*known, steps.len());
            let action = match decision {
                Decision::Wait => continue,
                Decision::LookAgainAt(at) => {
                    self.look_again(at);
                    continue;
                }
                Decision::Start(..) if record.attempts == 0 && room == 0 => {
                    self.keep_ready(identity);
                    continue;
                }
                Decision::Start(action, payload) => {
                    room -= u64::from(record.attempts == 0);
                    calls.extend(
                        self.call_of(&identity, session, payload)
                            .map(|call| (step, call)),
                    );
                    action
                }
                Decision::Step(action) => {
                    // Rescan: a target called by an earlier runner may now wait for a report that it has already sent.
                    self.running.is_wanted |= matches!(record.state, TargetState::Calling { .. });
                    action
                }
            };
            steps.push(TargetStep {
                identity,
                version: record.version,
                action,
            });
        }
        let has_logged = !steps.is_empty() || !joining.is_empty();
        let taken = self.log_steps(steps).await?;
        for (_, call) in calls
            .into_iter()
            .filter(|(step, _)| taken.get(*step) == Some(&true))
        {
            self.spawn_call(call)?;
        }
        if !joining.is_empty() {
            self.add_targets(joining.clone(), None).await?;
            joining
                .into_iter()
                .for_each(|identity| self.keep_ready(identity));
            self.pending.is_wanted = true;
        }
        Ok(has_logged)
    }

    /// Commits `results` and those of other finished calls. Returns whether there were any.
    pub(super) async fn log_results(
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
                    self.look_again(now.saturating_add(UNREACHABLE_BACKOFF));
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
        self.log_steps(steps).await?;
        self.examine(unfinished).await.map(|_| has_results)
    }

    /// Commits the steps and reloads the share. Returns whether each step was applied.
    async fn log_steps(&mut self, mut steps: Vec<TargetStep>) -> Result<Vec<bool>, Refused> {
        if steps.is_empty() {
            return Ok(Vec::new());
        }
        let limits = self.leadership.context.limits();
        let is_patch = |step: &TargetStep| matches!(step.action, StepAction::Patch { .. });
        let patches = steps
            .iter()
            .any(is_patch)
            .then(|| self.rules.patches(&limits));
        // The hub's limits may have been lowered since the job was created.
        let [tags, desired] = patches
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
        let command = StepTargets {
            id: self.share.id.clone(),
            number: self.share.number,
            tags,
            desired,
            limits: (&limits).into(),
            steps,
        };
        let taken = self
            .leadership
            .propose_batch(JobCommand::Step(command))
            .await?;
        // A newer directive was applied first and invalidated some starts.
        if taken.contains(&false) {
            (self.pending.is_wanted, self.running.is_wanted) = (true, true);
        }
        self.refresh().map(|_| taken)
    }

    fn keep_ready(&mut self, identity: Identity) {
        if self.ready.len() >= MAX_READY {
            self.pending.is_wanted = true;
        } else if !self.ready.contains(&identity) {
            self.ready.push_back(identity);
        }
    }

    fn call_of(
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
        let context = Arc::clone(&self.leadership.context);
        let identity = call.identity.clone();
        let record = self
            .leadership
            .reader()
            .target_record(&self.share.id, &identity);
        let record = record.map_err(damaged)?.ok_or(Refused::Unknown)?;
        self.calling.insert(identity.clone());
        self.calls
            .spawn(async move { (identity, record, call.make(&context).await) });
        Ok(())
    }

    fn moment(&self) -> Result<Moment, Refused> {
        let context = &self.leadership.context;
        let mut reachable = context.nodes();
        reachable.retain(|node| context.reaches(*node));
        Ok(Moment {
            now: self.leadership.now(),
            share: self.share.clone(),
            partition: self.leadership.partition(),
            hub: context.link_host().ok_or(Refused::Unknown)?,
            limits: context.limits(),
            reachable,
        })
    }
}

fn look(
    reader: &Reader,
    rules: &Rules,
    moment: &Moment,
    identities: &[Identity],
) -> Result<Vec<Finding>, PartitionError> {
    let share = &moment.share;
    let joins = rules
        .selection
        .condition
        .as_ref()
        .filter(|_| share.is_continuous && share.directive.mode.is_open());
    let findings = reader.map_twins(identities, |index, twin| {
        Ok(match reader.target_record(&share.id, &identities[index])? {
            None if twin
                .zip(joins)
                .is_some_and(|(twin, condition)| twin.matches(condition)) =>
            {
                Finding::Joins
            }
            Some(record) if !record.state.has_ended() => {
                let session = reader.session(&identities[index]);
                let decision = rules.decide(
                    moment,
                    &Target {
                        record: &record,
                        twin,
                        session: session.as_ref(),
                    },
                );
                Finding::Target(Box::new((record, session)), decision)
            }
            _ => Finding::Nothing,
        })
    });
    findings?.into_iter().collect()
}
