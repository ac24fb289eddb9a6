//! Decides what a message or a timer does to one alarm.
//!
//! ```text
//!          raiseWhen is true          `for` has passed
//!  Normal ───────────────────► Pending ────────────────► Raised
//!    ▲ ▲     raiseWhen is false    │                        │
//!    │ └───────────────────────────┘                        │
//!    └──────────────────────────────────────────────────────┘
//!       clearWhen is true and raiseWhen is not; without clearWhen, raiseWhen is false
//! ```
//!
//! `raiseWhen` counts as false once each of its alternatives that was true has been false. The alarm for a silent field
//! is pending from the field's first value on, and each value restarts its timer.

use roost_model::alarm::{
    AlarmCause, AlarmDetails, AlarmField, AlarmId, AlarmProgress, AlarmRecord, AlarmSources,
    ClearReason, ValueCause, Verdict,
};
use roost_model::{DeviceId, Generation, Timestamp};

use super::phases::{Phase, SEEN_INTERVAL};
use super::rules::Rule;
use crate::op::{AlarmUpdate, ValueChange};

/// Where a message is from, and when it arrived.
#[derive(Debug, Clone, Copy)]
pub(super) struct Arrival<'a> {
    pub(super) device: &'a [u8],
    pub(super) generation: Generation,
    pub(super) at: Timestamp,
}

/// One alarm while it is changed.
pub(super) struct Transition<'a> {
    pub(super) rule: &'a Rule,
    pub(super) device: &'a DeviceId,
    pub(super) sensor: &'a str,
    /// `None` is normal.
    pub(super) phase: Option<Phase>,
    pub(super) changes: &'a mut Vec<ValueChange>,
}

impl Transition<'_> {
    /// Starts the alarm, as of a message's arrival.
    pub(super) fn start(
        &mut self,
        verdict: &Verdict,
        cause: ValueCause,
        sources: &AlarmSources,
        Arrival { generation, at, .. }: Arrival<'_>,
    ) {
        let rule = self.rule;
        let progress = AlarmProgress {
            branches: self.stored_branches(verdict.true_branches),
            seen_at: if rule.timeout().is_zero() {
                Timestamp::NEVER
            } else {
                cause.message_at
            },
            has_ended: false,
        };
        let cause = if rule.is_on_silence() {
            AlarmCause::SilentField {
                revision: rule.revision,
                field: rule.options.field.clone(),
                silent_for: rule.hold_for,
            }
        } else {
            AlarmCause::Value(cause)
        };
        let mut extension = sources.to_extension();
        let unit = Some(rule.conditions.unit()).filter(|it| !it.is_empty());
        extension
            .0
            .extend(unit.map(|it| AlarmField::Unit(it.to_owned())));
        extension
            .0
            .extend(verdict.is_buffered.then_some(AlarmField::Buffered));
        let alarm = Box::new(AlarmRecord {
            device: self.device.clone(),
            generation,
            rule: rule.name.clone(),
            rule_created_at: rule.created_at,
            severity: rule.severity,
            since: at.saturating_add(rule.hold_for),
            cause,
            acknowledgement: None,
            details: AlarmDetails {
                extension,
                sensor: self.sensor.to_owned(),
                sensor_time: verdict.time,
                progress,
                ..AlarmDetails::default()
            },
        });
        let is_raised = rule.hold_for.is_zero();
        self.phase.insert(Phase::of(&alarm, is_raised)).since = at;
        self.changes.push(if is_raised {
            ValueChange::Raise(alarm)
        } else {
            ValueChange::StartTimer(alarm)
        });
    }

    /// Applies a message to an alarm that is pending or raised.
    pub(super) fn receive(&mut self, verdict: &Verdict, at: Timestamp) {
        let rule = self.rule;
        if let Some(phase) = self.phase.filter(|phase| !phase.is_raised)
            && let (Some(first), Some(time)) = (phase.first_time, verdict.time)
            && time.since(first) >= rule.hold_for
        {
            self.raise(at);
        }
        let Some(phase) = &mut self.phase else {
            return;
        };
        let is_true = verdict.true_branches != 0;
        if is_true {
            phase.seen_at = at;
            phase.last_time = phase.last_time.max(verdict.time);
        }
        let phase = *phase;
        let mut progress = phase.progress;
        if is_true && !rule.timeout().is_zero() && at.since(progress.seen_at) >= SEEN_INTERVAL {
            progress.seen_at = at;
        }
        let earlier = match progress.branches {
            _ if progress.has_ended => 0,
            0 => rule.conditions.all_branches(),
            branches => branches,
        };
        let branches = (earlier & !verdict.false_branches) | verdict.true_branches;
        if branches != 0 {
            progress.branches = self.stored_branches(branches);
        }
        progress.has_ended = branches == 0 && (verdict.clears || !self.needs_clear_condition());
        if rule.is_on_silence() {
            if is_true && phase.is_raised {
                return self.end(ClearReason::MessageReceived, at);
            }
            progress.has_ended = false;
        }
        if progress.has_ended
            && (!phase.is_raised || at.since(phase.since) >= rule.options.keep_for)
        {
            self.end(ClearReason::ConditionCleared, at);
        } else {
            self.store(progress);
        }
    }

    /// Shows the new customer an alarm that rests on values from before the handover, if this later item meets the condition too.
    pub(super) fn confirm(&mut self, verdict: &Verdict, cause: &dyn Fn() -> ValueCause) {
        let is_confirmed = verdict.true_branches != 0 && !verdict.is_buffered;
        if let Some(phase) = self
            .phase
            .as_mut()
            .filter(|it| it.is_buffered && is_confirmed)
        {
            phase.is_buffered = false;
            self.update(AlarmUpdate::Confirm(cause().values));
        }
    }

    /// Returns whether only `clearWhen` can end the alarm.
    pub(super) fn needs_clear_condition(&self) -> bool {
        let is_open = |phase: Phase| phase.is_raised && !phase.progress.has_ended;
        self.rule.conditions.has_clear_condition() && self.phase.is_some_and(is_open)
    }

    /// Ends the phase at its [deadline](Phase::deadline).
    pub(super) fn expire(&mut self, at: Timestamp) {
        match self.phase {
            Some(phase) if !phase.is_raised => self.raise(at),
            Some(phase) if phase.progress.has_ended => self.end(ClearReason::ConditionCleared, at),
            _ => self.end(ClearReason::Expired, at),
        }
    }

    /// Clears a raised alarm, or cancels a pending one.
    pub(super) fn end(&mut self, reason: ClearReason, at: Timestamp) {
        let revision = self.rule.revision;
        match self.phase.take() {
            Some(phase) if phase.is_raised => self.update(AlarmUpdate::Clear {
                revision,
                at,
                reason,
            }),
            Some(_) => self.update(AlarmUpdate::Cancel),
            None => {}
        }
    }

    fn raise(&mut self, at: Timestamp) {
        if let Some(phase) = self.phase.filter(|_| self.rule.is_on_silence()) {
            self.store(AlarmProgress {
                seen_at: phase.seen_at,
                ..phase.progress
            });
        }
        if let Some(phase) = &mut self.phase {
            (phase.is_raised, phase.since) = (true, at);
        }
        self.update(AlarmUpdate::Raise {
            severity: self.rule.severity,
            at,
            after: self.rule.hold_for,
            is_withheld: false,
        });
    }

    fn store(&mut self, progress: AlarmProgress) {
        if let Some(phase) = self
            .phase
            .as_mut()
            .filter(|phase| phase.progress != progress)
        {
            phase.progress = progress;
            self.update(AlarmUpdate::Progress(progress));
        }
    }

    fn stored_branches(&self, branches: u64) -> u64 {
        if self.rule.conditions.all_branches() == 1 {
            0
        } else {
            branches
        }
    }

    pub(super) fn update(&mut self, update: AlarmUpdate) {
        let id = AlarmId {
            device: self.device.clone(),
            rule: self.rule.name.clone(),
            sensor: self.sensor.to_owned(),
        };
        self.changes.push(ValueChange::Update(id, update));
    }
}
