//! Applies what the rules on values have found in a range of the stream, and moves their cursor past it.

use bincode::{Decode, Encode};
use roost_model::alarm::{AlarmRecord, ClearReason, Severity};
use roost_model::{DeviceId, Timestamp};

use crate::change_feed::Change;
use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::rejection::OperationError;
use crate::table::alarm::{AlarmCursor, cursor_key, open_key, pending_key};

/// Applies an evaluation. Fails with [`OperationError::StaleEvaluation`] unless the cursor is where it began, so that no
/// event takes effect twice.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EvaluateAlarms {
    /// The hub's short name, for the alarms' events.
    pub hub: String,
    pub evaluation: Box<AlarmEvaluation>,
}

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
}

impl EvaluateAlarms {
    pub(crate) fn size_hint(&self) -> usize {
        self.evaluation.changes.len() * AlarmRecord::MAX_BYTES
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        if context.entry::<AlarmCursor>(&cursor_key())? != self.evaluation.from {
            return Err(OperationError::StaleEvaluation.into());
        }
        context.put_entry(&cursor_key(), &self.evaluation.to);
        for change in self.evaluation.changes {
            change.apply(&self.hub, context)?;
        }
        Ok(())
    }
}

impl ValueChange {
    fn apply(self, hub: &str, context: &mut Context<'_>) -> Result<(), PartitionError> {
        match self {
            Self::StartTimer(record) => {
                if context.may_raise(&record)? {
                    context.put_alarm(&pending_key(&record.device, &record.rule), &record);
                }
            }
            Self::CancelTimer { device, rule } => {
                context.delete_entry(&pending_key(&device, &rule))
            }
            Self::ExpireTimer {
                device,
                rule,
                severity,
                at,
            } => {
                let key = pending_key(&device, &rule);
                if let Some(mut record) = context.alarm(&key)? {
                    context.delete_entry(&key);
                    record.severity = severity;
                    record.since = at;
                    raise(&record, hub, context)?;
                }
            }
            Self::Raise(record) => raise(&record, hub, context)?,
            Self::Clear {
                device,
                rule,
                revision,
                at,
            } => {
                let open = context.alarm(&open_key(&device, &rule))?;
                if let Some(record) = open.filter(|record| record.revision() == Some(revision)) {
                    context.record_alarm_change(&device, Change::AlarmEvaluated);
                    context.close_alarm(hub, record, ClearReason::ConditionCleared, at)?;
                }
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
        } else {
            return Ok(());
        };
        context.close_alarm(hub, open, reason, record.since)?;
    }
    context.record_alarm_change(&record.device, Change::AlarmEvaluated);
    context.open_alarm(hub, record)
}
