//! Applies what the rules on values have found in a range of the stream, and moves their cursor past it.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::alarm::{
    AlarmCause, AlarmId, AlarmMutes, AlarmProgress, AlarmRecord, AlarmSources, AlarmValues,
    ClearReason, Severity,
};
use roost_model::customer::handed_over_at;
use roost_model::document::RuleGroup;
use roost_model::kv::Keyspace;
use roost_model::{DeviceId, Identity, Timestamp, TwinSection};

use crate::change_feed::Change;
use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::rejection::OperationError;
use crate::table::alarm::{AlarmCursor, cursor_key};

/// Applies an evaluation. Fails with [`OperationError::StaleEvaluation`] unless the cursor is where it began, so that no
/// event takes effect twice.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EvaluateAlarms {
    /// The hub's short name, for the alarms' events.
    pub hub: String,
    pub evaluation: Box<AlarmEvaluation>,
}

/// Like [`EvaluateAlarms`], with the cursor of the rules that have windows.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EvaluateWindows(pub EvaluateAlarms);

/// One step of a [`ValueMonitor`](crate::ValueMonitor).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AlarmEvaluation {
    pub(crate) from: Option<AlarmCursor>,
    pub(crate) to: AlarmCursor,
    pub(crate) changes: Vec<ValueChange>,
}

/// A change to an alarm on values. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum ValueChange {
    /// Stores the alarm as pending, until its condition has held long enough.
    StartTimer(Box<AlarmRecord>),
    CancelTimer {
        device: DeviceId,
        rule: String,
    },
    /// Raises a pending alarm.
    ExpireTimer {
        device: DeviceId,
        rule: String,
        severity: Severity,
        at: Timestamp,
    },
    Raise(Box<AlarmRecord>),
    /// Clears the alarm, if it belongs to this revision of the rule.
    Clear {
        device: DeviceId,
        rule: String,
        revision: Timestamp,
        at: Timestamp,
    },
    /// Replaces `CancelTimer`, `ExpireTimer` and `Clear`, which only stored logs hold.
    Update(AlarmId, AlarmUpdate),
}

/// A change to a stored alarm. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum AlarmUpdate {
    /// Deletes a pending alarm.
    Cancel,
    /// Raises a pending alarm, whose rule now has this severity and this duration.
    Raise {
        severity: Severity,
        at: Timestamp,
        after: Duration,
        is_withheld: bool,
    },
    /// Clears the alarm, if it belongs to this revision of the rule.
    Clear {
        revision: Timestamp,
        at: Timestamp,
        reason: ClearReason,
    },
    Progress(AlarmProgress),
    /// Assigns the alarm to a new condition.
    Revise {
        revision: Timestamp,
        raise_when: String,
    },
    /// Since level 11.
    Sources(AlarmSources),
    /// See [`AlarmRecord::confirm`]. Since level 11.
    Confirm(AlarmValues),
}

impl AlarmEvaluation {
    /// Withholds the events of the new alarms that are muted at `now`.
    pub fn mute(&mut self, mutes: &AlarmMutes, now: Timestamp) {
        for change in &mut self.changes {
            match change {
                ValueChange::Raise(alarm) => {
                    alarm.details.is_withheld = mutes.until(&alarm.id(), now).is_some()
                }
                ValueChange::Update(id, AlarmUpdate::Raise { is_withheld, .. }) => {
                    *is_withheld = mutes.until(id, now).is_some()
                }
                _ => {}
            }
        }
    }
}

impl EvaluateAlarms {
    pub(crate) fn size_hint(&self) -> usize {
        self.evaluation.changes.len() * AlarmRecord::MAX_BYTES
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        self.apply_for(RuleGroup::Plain, context)
    }

    fn apply_for(self, group: RuleGroup, context: &mut Context<'_>) -> Result<(), Stop> {
        if context.entry::<AlarmCursor>(&cursor_key(group))? != self.evaluation.from {
            return Err(OperationError::StaleEvaluation.into());
        }
        context.put_entry(&cursor_key(group), &self.evaluation.to);
        for change in self.evaluation.changes {
            change.apply(&self.hub, context)?;
        }
        Ok(())
    }
}

impl EvaluateWindows {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        self.0.apply_for(RuleGroup::Windowed, context)
    }
}

impl ValueChange {
    fn apply(self, hub: &str, context: &mut Context<'_>) -> Result<(), PartitionError> {
        let (device, rule, update) = match self {
            Self::StartTimer(record) => {
                if context.may_raise(&record)? {
                    context.put_alarm(&record.id().key(Keyspace::PendingAlarm), &record);
                }
                return Ok(());
            }
            Self::Raise(record) => return raise(&record, hub, context),
            Self::Update(id, update) => return update.apply(&id, hub, context),
            Self::CancelTimer { device, rule } => (device, rule, AlarmUpdate::Cancel),
            Self::ExpireTimer {
                device,
                rule,
                severity,
                at,
            } => (
                device,
                rule,
                AlarmUpdate::Raise {
                    severity,
                    at,
                    after: Duration::ZERO,
                    is_withheld: false,
                },
            ),
            Self::Clear {
                device,
                rule,
                revision,
                at,
            } => (
                device,
                rule,
                AlarmUpdate::Clear {
                    revision,
                    at,
                    reason: ClearReason::ConditionCleared,
                },
            ),
        };
        update.apply(
            &AlarmId {
                device,
                rule,
                sensor: String::new(),
            },
            hub,
            context,
        )
    }
}

impl AlarmUpdate {
    fn apply(
        self,
        id: &AlarmId,
        hub: &str,
        context: &mut Context<'_>,
    ) -> Result<(), PartitionError> {
        let [pending, open] =
            [Keyspace::PendingAlarm, Keyspace::Alarm].map(|keyspace| id.key(keyspace));
        let key = match self {
            Self::Cancel | Self::Raise { .. } => pending,
            Self::Progress(_) | Self::Revise { .. } | Self::Sources(_) | Self::Confirm(_)
                if context.alarm(&pending)?.is_some() =>
            {
                pending
            }
            _ => open,
        };
        let Some(mut record) = context.alarm(&key)? else {
            return Ok(());
        };
        match self {
            Self::Cancel => context.delete_entry(&key),
            Self::Raise {
                severity,
                at,
                after,
                is_withheld,
            } => {
                context.delete_entry(&key);
                (record.severity, record.since, record.details.is_withheld) =
                    (severity, at, is_withheld);
                if let AlarmCause::SilentField { silent_for, .. } = &mut record.cause {
                    *silent_for = after;
                }
                raise(&record, hub, context)?;
            }
            Self::Clear {
                revision,
                at,
                reason,
            } => {
                if record.revision() == Some(revision) {
                    context.record_alarm_change(&id.device, Change::AlarmEvaluated);
                    context.close_alarm(hub, record, reason, at)?;
                }
            }
            Self::Progress(progress) => {
                record.details.progress = progress;
                context.put_alarm(&key, &record);
            }
            Self::Confirm(values) => {
                record.confirm(values);
                context.put_alarm(&key, &record);
            }
            Self::Sources(sources) => {
                record.details.set_sources(&sources);
                context.put_alarm(&key, &record);
            }
            Self::Revise {
                revision,
                raise_when,
            } => {
                match &mut record.cause {
                    AlarmCause::Value(cause) => {
                        (cause.revision, cause.raise_when) = (revision, raise_when)
                    }
                    AlarmCause::SilentField {
                        revision: stored, ..
                    } => *stored = revision,
                    _ => {}
                }
                context.put_alarm(&key, &record);
            }
        }
        Ok(())
    }
}

/// Opens an alarm. An outdated one of the same name that the leader has yet to clear is cleared first.
fn raise(record: &AlarmRecord, hub: &str, context: &mut Context<'_>) -> Result<(), PartitionError> {
    if !context.may_raise(record)? {
        return Ok(());
    }
    if let Some(open) = context.alarm(&record.key())? {
        let reason = if open.generation != record.generation {
            ClearReason::DeviceDeleted
        } else if open.rule_created_at != record.rule_created_at {
            ClearReason::RuleDeleted
        } else if open.revision() != record.revision() {
            ClearReason::RuleChanged
        } else if context.rules.records_handovers && precedes_handover(&open, context)? {
            ClearReason::HandedOver
        } else {
            return Ok(());
        };
        context.close_alarm(hub, open, reason, record.since)?;
    }
    context.record_alarm_change(&record.device, Change::AlarmEvaluated);
    context.open_alarm(hub, record)
}

fn precedes_handover(alarm: &AlarmRecord, context: &Context<'_>) -> Result<bool, PartitionError> {
    let twin = context.twin(&Identity::device(alarm.device.clone()))?;
    Ok(alarm.began_at() < handed_over_at(twin.view().section(TwinSection::Tags), context.at))
}
