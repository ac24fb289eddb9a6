//! Decides the next step of one target, from its record, its twin and its session.

use std::time::Duration;

use roost_model::job::{
    JobAction, JobShare, JobSpec, LinkToken, MethodResponse, Rollout, ShareMode, TargetError,
    TargetFault, TargetRecord, TargetState, with_links,
};
use roost_model::{Channel, HubName, Limits, NodeId, PartitionId, Patch, Timestamp};
use roost_partition::{SessionState, StepAction, TwinRow};

use super::call::CallResult;
use super::conditions::Conditions;
use super::conflicts::Precedence;
use super::link_binding::Binding;
use super::selection::{Selection, is_window_open};
use crate::wire::error::Refused;

/// A target that is connected, but whose node is unreachable or does not have its session, is tried again after this
/// time.
pub(super) const UNREACHABLE_BACKOFF: Duration = Duration::from_secs(2);
/// A target that waits for a newer job is examined again after this time, in case that job has stopped.
const DEFERRAL_INTERVAL: Duration = Duration::from_secs(5);
const MINUTE: Duration = Duration::from_secs(60);

/// A job's spec with its conditions compiled.
#[derive(Debug)]
pub(super) struct Rules {
    pub(super) spec: JobSpec,
    pub(super) selection: Selection,
    /// The job's rollout, or the defaults if it has none.
    pub(super) rollout: Rollout,
    pub(super) conditions: Conditions,
}

/// The inputs shared by all targets in one round.
#[derive(Debug)]
pub(super) struct RoundContext {
    pub(super) now: Timestamp,
    pub(super) share: JobShare,
    pub(super) partition: PartitionId,
    pub(super) hub: HubName,
    pub(super) limits: Limits,
    pub(super) reachable: Vec<NodeId>,
}

/// The current state of one target.
pub(super) struct Target<'a> {
    pub(super) record: &'a TargetRecord,
    /// The target's twin, or `None` if its identity was deleted.
    pub(super) twin: Option<&'a TwinRow<'a>>,
    pub(super) session: Option<&'a SessionState>,
    pub(super) precedence: &'a Precedence,
    /// Whether the target must start even though it meets `succeedWhen`, to replace an older job's values.
    pub(super) is_outdated: bool,
    pub(super) link_binding: Option<Binding>,
}

#[derive(Debug)]
pub(super) enum Decision {
    /// Do nothing until the target changes, connects or becomes due.
    Wait,
    /// Examine the pending target again at this time.
    RecheckAt(Timestamp),
    /// Start an attempt. For a method, the string is its payload.
    Start(StepAction, Option<String>),
    Step(StepAction),
}

/// Why a target cannot start now.
enum BlockReason {
    Offline,
    /// Blocked until this time.
    Until(Timestamp),
    Never(TargetError),
}

impl Rules {
    pub(super) fn new(spec: JobSpec) -> Result<Self, Refused> {
        let rollout = spec.rollout.clone().unwrap_or_default();
        let conditions = Conditions::new(&spec)?;
        Ok(Self {
            selection: Selection::new(spec.targets.clone(), spec.source)?,
            spec,
            rollout,
            conditions,
        })
    }

    /// Returns whether the rollout's time window is closed for every target.
    pub(super) fn is_closed_for_all(&self, now: Timestamp) -> bool {
        let shared = self
            .rollout
            .window
            .as_ref()
            .filter(|window| window.time_zone_tag.is_none());
        shared.is_some_and(|window| window.is_open(now, None) == Some(false))
    }

    /// Decides the next step of an unfinished target. The caller must have no method call in flight to the target.
    pub(super) fn decide(&self, round_context: &RoundContext, target: &Target<'_>) -> Decision {
        let record = target.record;
        let mode = round_context.share.directive.mode;
        if let TargetState::Calling { .. } = record.state {
            let reason = "the partition's leader changed during the call";
            return Decision::Step(self.after_call(
                round_context.now,
                record,
                CallResult::Unknown(reason),
            ));
        }
        let Some(twin) = target
            .twin
            .filter(|twin| twin.generation() == record.generation)
        else {
            return finish_target(TargetState::Failed, Some(TargetError::not_found()));
        };
        if let Precedence::Superseded(job) = target.precedence {
            return finish_target(TargetState::Canceled, Some(TargetError::superseded(job)));
        }
        if !target.is_outdated && self.conditions.has_succeeded(record, twin) {
            let superseded = record.error.clone().filter(TargetError::is_superseded);
            return finish_target(TargetState::Completed, superseded);
        }
        if mode == ShareMode::Cancel {
            return finish_target(TargetState::Canceled, record.failure());
        }
        if matches!(record.state, TargetState::Awaiting { .. })
            && let Some(error) = self.conditions.failure(record, twin)
        {
            return Decision::Step(self.fail(round_context.now, record, error, None));
        }
        match record.state {
            _ if mode == ShareMode::Expire => {
                finish_target(TargetState::Failed, Some(self.time_limit_error(target)))
            }
            TargetState::Awaiting { deadline, .. } if deadline <= round_context.now => {
                let seconds = self.rollout.timeout_seconds;
                let error = record
                    .failure()
                    .unwrap_or_else(|| self.conditions.timeout(record, twin, seconds));
                Decision::Step(self.fail(round_context.now, record, error, None))
            }
            TargetState::Pending => match self.start(round_context, target, twin) {
                Ok(start) => start,
                Err(BlockReason::Offline) => Decision::Wait,
                Err(BlockReason::Until(at)) => Decision::RecheckAt(at),
                Err(BlockReason::Never(error)) => finish_target(TargetState::Failed, Some(error)),
            },
            TargetState::Retrying {
                not_before,
                due,
                deadline,
            } if not_before <= round_context.now => {
                self.retry(round_context, target, twin, [not_before, due, deadline])
            }
            _ => Decision::Wait,
        }
    }

    /// The step that follows a call. `record` is in the state `Calling`.
    pub(super) fn after_call(
        &self,
        now: Timestamp,
        record: &TargetRecord,
        result: CallResult,
    ) -> StepAction {
        let awaiting = match (record.state, &self.rollout.succeed_when) {
            (TargetState::Calling { reported_version }, Some(_)) => Some(TargetState::Awaiting {
                deadline: now.saturating_add(self.rollout.timeout()),
                reported_version,
            }),
            _ => None,
        };
        let (state, response, error) = match result {
            CallResult::NotCalled if record.attempts <= 1 => {
                return StepAction::Undo(TargetState::Pending);
            }
            CallResult::NotCalled => {
                return StepAction::Undo(self.retry_state(now.saturating_add(UNREACHABLE_BACKOFF)));
            }
            CallResult::Answered(response)
                if response.status >= 400 && self.spec.rollout.is_some() =>
            {
                let reason = format!("the method answered with status {}", response.status);
                return self.fail(
                    now,
                    record,
                    TargetError::new(TargetFault::MethodFailed, reason),
                    Some(response),
                );
            }
            CallResult::TimedOut => {
                let error = TargetError::new(
                    TargetFault::GatewayTimeout,
                    "the device did not answer in time",
                );
                if awaiting.is_none() {
                    return self.fail(now, record, error, None);
                }
                (TargetState::Failed, None, Some(error))
            }
            CallResult::Answered(response) => (TargetState::Completed, Some(response), None),
            CallResult::Unknown(reason) => {
                let reason = format!(
                    "{reason}; the method may or may not have run, and is not called again"
                );
                (
                    TargetState::Failed,
                    None,
                    Some(TargetError::new(TargetFault::OutcomeUnknown, reason)),
                )
            }
        };
        let state = awaiting.unwrap_or(state);
        StepAction::Set {
            state,
            response,
            error,
        }
    }

    /// Starts, defers or fails a retry. Time during which retries are blocked does not count against the deadline.
    fn retry(
        &self,
        round_context: &RoundContext,
        target: &Target<'_>,
        twin: &TwinRow<'_>,
        times: [Timestamp; 3],
    ) -> Decision {
        let [not_before, due, deadline] = times;
        let now = round_context.now;
        let start = match round_context.share.directive.mode {
            ShareMode::Run => self.start(round_context, target, twin),
            _ => Err(BlockReason::Until(now.saturating_add(MINUTE))),
        };
        let (next, deadline) = match start {
            Ok(start) => return start,
            Err(BlockReason::Never(error)) => {
                return finish_target(TargetState::Failed, Some(error));
            }
            Err(BlockReason::Offline) if deadline <= now => {
                let offline = || {
                    TargetError::new(
                        TargetFault::DeviceNotOnline,
                        "the device did not connect for its retry",
                    )
                };
                return finish_target(
                    TargetState::Failed,
                    Some(target.record.error.clone().unwrap_or_else(offline)),
                );
            }
            Err(BlockReason::Offline) => (deadline, deadline),
            Err(BlockReason::Until(at)) => {
                (at, deadline.max(at.saturating_add(self.rollout.timeout())))
            }
        };
        if now < due && due <= next {
            return Decision::Wait;
        }
        let state = TargetState::Retrying {
            not_before,
            due: next,
            deadline,
        };
        Decision::Step(StepAction::Set {
            state,
            response: None,
            error: target.record.error.clone(),
        })
    }

    fn start(
        &self,
        round_context: &RoundContext,
        target: &Target<'_>,
        twin: &TwinRow<'_>,
    ) -> Result<Decision, BlockReason> {
        self.check_window(round_context.now, twin)?;
        let is_method = matches!(self.spec.action, JobAction::InvokeMethod { .. });
        if self.spec.needs_connection() {
            let session = target
                .session
                .filter(|session| !is_method || session.channels.contains(Channel::Methods));
            if !round_context
                .reachable
                .contains(&session.ok_or(BlockReason::Offline)?.node)
            {
                return Err(BlockReason::Until(
                    round_context.now.saturating_add(UNREACHABLE_BACKOFF),
                ));
            }
        }
        let action = match target.precedence {
            Precedence::Deferred => {
                return Err(BlockReason::Until(
                    round_context.now.saturating_add(DEFERRAL_INTERVAL),
                ));
            }
            Precedence::Partial(_, remaining) => remaining,
            _ => &self.spec.action,
        };
        if is_method {
            return Ok(Decision::Start(
                StepAction::Call,
                Some(self.with_links(action, round_context, target)),
            ));
        }
        let rendered =
            (!self.spec.files.is_empty()).then(|| self.with_links(action, round_context, target));
        let desired =
            patch(rendered.as_deref(), &round_context.limits).map_err(BlockReason::Never)?;
        let is_up_to_date = target.is_outdated && self.conditions.is_up_to_date(twin);
        let awaits_report = self.rollout.succeed_when.is_some() && !is_up_to_date;
        let timeout = awaits_report.then(|| self.rollout.timeout());
        Ok(Decision::Start(
            StepAction::Patch { desired, timeout },
            None,
        ))
    }

    fn check_window(&self, now: Timestamp, twin: &TwinRow<'_>) -> Result<(), BlockReason> {
        let Some(window) = &self.rollout.window else {
            return Ok(());
        };
        if is_window_open(window, now, twin).map_err(BlockReason::Never)? {
            return Ok(());
        }
        let next_minute = Timestamp::from_secs((now.as_secs() / 60 + 1) * 60);
        Err(BlockReason::Until(next_minute))
    }

    fn with_links(
        &self,
        action: &JobAction,
        round_context: &RoundContext,
        target: &Target<'_>,
    ) -> String {
        let address = (
            round_context.partition,
            round_context.share.number,
            target.record.generation,
        );
        let expires_at = link_expiry(&self.spec, round_context.now);
        with_links(action.template(), |name| {
            let (index, file) = (0..)
                .zip(&self.spec.files)
                .find(|(_, file)| file.name.as_str() == name)?;
            let mut token = LinkToken::new(&self.spec.link_key, address, index, expires_at);
            if let Some(binding) = &target.link_binding {
                token = token.bind(&self.spec.link_key, binding);
            }
            Some(token.link(&round_context.hub, file))
        })
    }

    /// Ends an attempt that has failed, with a retry if one is allowed.
    pub(super) fn fail(
        &self,
        now: Timestamp,
        record: &TargetRecord,
        error: TargetError,
        response: Option<MethodResponse>,
    ) -> StepAction {
        let may_retry =
            record.attempts <= self.rollout.retries && error.fault != TargetFault::OutcomeUnknown;
        let delay = Duration::from_secs(self.rollout.retry_delay_seconds.into());
        let state = if may_retry {
            self.retry_state(now.saturating_add(delay))
        } else {
            TargetState::Failed
        };
        StepAction::Set {
            state,
            response,
            error: Some(error),
        }
    }

    fn retry_state(&self, at: Timestamp) -> TargetState {
        TargetState::Retrying {
            not_before: at,
            due: at,
            deadline: at.saturating_add(self.rollout.timeout()),
        }
    }

    /// The error of a target that is unfinished at the job's time limit.
    fn time_limit_error(&self, target: &Target<'_>) -> TargetError {
        let is_method = matches!(self.spec.action, JobAction::InvokeMethod { .. });
        let is_online = target
            .session
            .is_some_and(|session| !is_method || session.channels.contains(Channel::Methods));
        let was_offline = target.record.attempts == 0 && self.spec.needs_connection() && !is_online;
        target.record.failure().unwrap_or_else(|| {
            if was_offline {
                TargetError::new(
                    TargetFault::DeviceNotOnline,
                    "the device was not online before the job's time limit",
                )
            } else {
                TargetError::new(
                    TargetFault::TimedOut,
                    "the job reached its time limit first",
                )
            }
        })
    }
}

/// Returns the expiry of a link issued at `now`.
pub(super) fn link_expiry(spec: &JobSpec, now: Timestamp) -> Timestamp {
    let seconds = spec
        .rollout
        .as_ref()
        .map_or(Rollout::default().link_seconds, |rollout| {
            rollout.link_seconds
        });
    now.saturating_add(Duration::from_secs(seconds.into()))
}

/// Returns an action's patches for tags and desired properties, without substituting links.
pub(super) fn patches(
    action: &JobAction,
    limits: &Limits,
) -> Result<[Option<Patch>; 2], TargetError> {
    let JobAction::UpdateTwin { tags, desired } = action else {
        return Ok([None, None]);
    };
    Ok([
        patch(tags.as_deref(), limits)?,
        patch(desired.as_deref(), limits)?,
    ])
}

fn patch(json: Option<&str>, limits: &Limits) -> Result<Option<Patch>, TargetError> {
    JobAction::patch(json, limits)
        .map_err(|error| TargetError::new(TargetFault::TwinUpdateRefused, error.0))
}

fn finish_target(state: TargetState, error: Option<TargetError>) -> Decision {
    Decision::Step(StepAction::Set {
        state,
        response: None,
        error,
    })
}

#[cfg(test)]
mod tests {
    use roost_model::job::{JobKind, JobTargets};
    use roost_model::query::Source;
    use roost_model::{Generation, SymmetricKey};

    use super::*;

    #[test]
    fn a_method_timeout_fails_the_target_only_without_succeed_when() {
        let now = Timestamp(1);
        for (succeed_when, expected) in [
            (Some("properties.reported.v = 2"), "running"),
            (None, "failed"),
        ] {
            let rules = Rules::new(JobSpec {
                targets: JobTargets::Condition("*".into()),
                source: Source::Devices,
                action: JobAction::InvokeMethod {
                    name: "update".into(),
                    payload: String::new(),
                    response_timeout: MINUTE,
                },
                start_at: now,
                max_duration: None,
                rollout: Some(Rollout {
                    succeed_when: succeed_when.map(str::to_owned),
                    ..Rollout::default()
                }),
                files: Vec::new(),
                link_key: SymmetricKey::from_bytes(vec![1; 32]).unwrap(),
            });
            let record = TargetRecord {
                state: TargetState::Calling {
                    reported_version: 1,
                },
                attempts: 1,
                ..TargetRecord::pending(JobKind::InvokeMethod, Generation(1), now)
            };
            let step = rules
                .unwrap()
                .after_call(now, &record, CallResult::TimedOut);
            assert!(matches!(step, StepAction::Set { state, .. } if state.name() == expected));
        }
    }
}
