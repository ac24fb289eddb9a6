//! Converts stored rules and alarms to the documents of the API.

use std::time::Duration;

use roost_admin::alarm::{Alarm, AlarmCoverage, AlarmDryRun, AlarmNote, AlarmRule, AlarmSeverity};
use roost_admin::non_empty;
use roost_model::alarm::{AlarmCause, AlarmRecord, CoverageCounts, DryRun, PastAlarm, Severity};
use roost_model::{Timestamp, document, duration};

/// Returns the document of a rule, without its counts.
pub(super) fn rule(name: &str, stored: &document::AlarmRule) -> AlarmRule {
    let mut rule = AlarmRule::default();
    name.clone_into(&mut rule.name);
    if let Some(trigger) = stored.trigger() {
        rule.raise_when = Some(trigger.raise_when.clone());
        rule.hold_for = non_zero(trigger.hold_for);
        rule.clear_when = non_empty(&trigger.clear_when);
    } else {
        rule.silent_for = duration::to_text(stored.silent_for);
    }
    let options = &stored.options;
    rule.field = non_empty(&options.field);
    rule.per = non_empty(&options.per);
    rule.time_from = non_empty(&options.time_from);
    rule.every_item = options.tests_every_item.then_some(true);
    rule.clear_after = non_zero(options.clear_after);
    rule.keep_for = non_zero(options.keep_for);
    rule.target_condition.clone_from(&stored.target_condition);
    rule.severity = severity(stored.severity);
    rule.created_time = stored.created_at.to_iso();
    rule
}

pub(super) fn alarm(record: AlarmRecord) -> Alarm {
    let message_at = record.message_at();
    let mut alarm = Alarm {
        device_id: record.device.to_string(),
        rule: record.rule,
        since: record.since.to_iso(),
        severity: severity(record.severity),
        ..Alarm::default()
    };
    match record.cause {
        AlarmCause::Silence { .. } => {}
        AlarmCause::SilentField { field, .. } => alarm.field = Some(field),
        AlarmCause::Value(cause) => {
            alarm.values = cause.values.to_json().into_iter().collect();
            alarm.raise_when = Some(cause.raise_when);
        }
    }
    let details = record.details;
    alarm.sensor = non_empty(&details.sensor);
    alarm.unit = details.unit().map(str::to_owned);
    alarm.sensor_time = details.sensor_time.map(Timestamp::to_iso);
    alarm.cleared_by = details.cleared_by;
    let notes = details.notes.into_iter().map(|note| AlarmNote {
        text: note.text,
        by: note.author.by,
        time: note.author.at.to_iso(),
    });
    alarm.notes = notes.collect();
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
    let mut document = AlarmDryRun {
        from: run.from.to_iso(),
        events: run.messages,
        complete: !run.is_truncated,
        raised: run.raised,
        ..AlarmDryRun::default()
    };
    for found in run.alarms {
        let mut listed = alarm(found.alarm);
        listed.cleared_time = found.cleared_at.map(Timestamp::to_iso);
        document.alarms.push(listed);
    }
    document
}

pub(super) fn coverage(counts: CoverageCounts) -> AlarmCoverage {
    AlarmCoverage {
        judged_devices: counts.judged,
        unjudged_devices: counts.unjudged,
        faulty_devices: counts.faulty,
        meeting_devices: counts.meeting,
        complete: !counts.is_partial,
    }
}

fn non_zero(time: Duration) -> Option<String> {
    (!time.is_zero()).then(|| duration::to_text(time))
}

fn severity(stored: Severity) -> AlarmSeverity {
    match stored {
        Severity::Warning => AlarmSeverity::Warning,
        Severity::Critical => AlarmSeverity::Critical,
    }
}
