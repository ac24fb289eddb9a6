//! Converts stored rules and alarms to the documents of the API.

use roost_admin::alarm::{Alarm, AlarmDryRun, AlarmRule, AlarmSeverity};
use roost_model::alarm::{AlarmCause, AlarmRecord, DryRun, PastAlarm, Severity};
use roost_model::{Timestamp, document, duration};

/// Returns the document of a rule, without its counts.
pub(super) fn rule(name: &str, stored: &document::AlarmRule) -> AlarmRule {
    let mut rule = AlarmRule::default();
    name.clone_into(&mut rule.name);
    if let Some(value) = &stored.value {
        let trigger = &value.trigger;
        rule.raise_when = Some(trigger.raise_when.clone());
        rule.hold_for = (!trigger.hold_for.is_zero()).then(|| duration::to_text(trigger.hold_for));
        rule.clear_when = (!trigger.clear_when.is_empty()).then(|| trigger.clear_when.clone());
    } else {
        rule.silent_for = duration::to_text(stored.silent_for);
    }
    rule.target_condition.clone_from(&stored.target_condition);
    rule.severity = severity(stored.severity);
    rule.created_time = stored.created_at.to_iso();
    rule
}

pub(super) fn alarm(record: AlarmRecord) -> Alarm {
    let mut alarm = Alarm::default();
    alarm.device_id = record.device.to_string();
    alarm.rule = record.rule;
    alarm.since = record.since.to_iso();
    alarm.severity = severity(record.severity);
    let message_at = match record.cause {
        AlarmCause::Silence {
            last_message_at, ..
        } => last_message_at,
        AlarmCause::Value(cause) => {
            alarm.values = cause.values.to_json().into_iter().collect();
            alarm.raise_when = Some(cause.raise_when);
            cause.message_at
        }
    };
    alarm.last_message_time = (!message_at.is_never()).then(|| message_at.to_iso());
    if let Some(acknowledgement) = record.acknowledgement {
        alarm.acknowledged_time = Some(acknowledgement.at.to_iso());
        alarm.acknowledged_by = Some(acknowledgement.by);
    }
    alarm
}

pub(super) fn past_alarm(past: PastAlarm) -> Alarm {
    let mut document = alarm(past.alarm);
    document.cleared_time = Some(past.cleared_at.to_iso());
    document.reason = Some(past.reason.name().to_owned());
    document
}

pub(super) fn dry_run(run: DryRun) -> AlarmDryRun {
    let mut document = AlarmDryRun::default();
    document.from = run.from.to_iso();
    document.events = run.messages;
    document.complete = !run.is_truncated;
    document.raised = run.raised;
    for found in run.alarms {
        let mut listed = alarm(found.alarm);
        listed.cleared_time = found.cleared_at.map(Timestamp::to_iso);
        document.alarms.push(listed);
    }
    document
}

fn severity(stored: Severity) -> AlarmSeverity {
    match stored {
        Severity::Warning => AlarmSeverity::Warning,
        Severity::Critical => AlarmSeverity::Critical,
    }
}
