//! The tables of `roost alarm`. Scripts read the columns for silence by position, so further columns come last, and
//! only if a row needs them.

use std::collections::BTreeMap;

use roost::output::{Table, one_line};
use roost_admin::alarm::{Alarm, AlarmMute, AlarmRule, AlarmSeverity, UnjudgedDevice};
use serde_json::Value;

use crate::style;

const NOTHING: &str = "-";

pub(super) fn rules(rules: &[AlarmRule]) -> Table {
    let is_extended = rules.iter().any(|rule| {
        rule.raise_when.is_some() || rule.field.is_some() || rule.severity != AlarmSeverity::Warning
    });
    let header = [
        "rule",
        "silent for",
        "devices",
        "alarms",
        "condition",
        "severity",
        "raised when",
        "field",
        "per",
        "judged",
        "unjudged",
    ];
    let rows = rules.iter().map(|rule| {
        let cell = |text: &String| match text.as_str() {
            "" if is_extended => NOTHING.to_owned(),
            text => text.to_owned(),
        };
        let raised_when = match (&rule.raise_when, &rule.hold_for) {
            (Some(condition), Some(time)) => format!("{condition} for {time}"),
            (condition, _) => or_nothing(condition.as_ref()),
        };
        let [judged, unjudged] = coverage(rule);
        [
            rule.name.clone(),
            cell(&rule.silent_for),
            rule.matched_devices.to_string(),
            rule.open_alarms.to_string(),
            cell(&rule.target_condition),
            rule.severity.name().to_owned(),
            raised_when,
            or_nothing(rule.field.as_ref()),
            or_nothing(rule.per.as_ref()),
            or_nothing(judged.as_ref()),
            or_nothing(unjudged.as_ref()),
        ]
    });
    table(if is_extended { 7 } else { 5 }, is_extended, header, rows)
}

/// Returns the labels and values of a rule for a terminal. A field that the rule lacks is empty.
pub(super) fn rule_fields(rule: &AlarmRule) -> [(&'static str, String); 17] {
    let text = |value: Option<&str>| one_line(value.unwrap_or_default()).into_owned();
    let [judged, unjudged] = coverage(rule);
    let watched = match rule.target_condition.trim() {
        "" => "all devices",
        condition => condition,
    };
    [
        ("rule", text(Some(rule.name.as_str()))),
        ("silent for", text(Some(rule.silent_for.as_str()))),
        ("raised when", text(rule.raise_when.as_deref())),
        ("for", text(rule.hold_for.as_deref())),
        ("clear when", text(rule.clear_when.as_deref())),
        ("clear after", text(rule.clear_after.as_deref())),
        ("keep for", text(rule.keep_for.as_deref())),
        ("field", text(rule.field.as_deref())),
        ("per", text(rule.per.as_deref())),
        ("time from", text(rule.time_from.as_deref())),
        ("watches", text(Some(watched))),
        ("severity", rule.severity.name().to_owned()),
        ("devices", rule.matched_devices.to_string()),
        ("judged", judged.unwrap_or_default()),
        ("unjudged", unjudged.unwrap_or_default()),
        ("open alarms", rule.open_alarms.to_string()),
        ("created", style::time(&rule.created_time)),
    ]
}

pub(super) fn open_alarms(alarms: &[Alarm]) -> Table {
    let is_extended = alarms.iter().any(|alarm| {
        alarm.raise_when.is_some()
            || alarm.field.is_some()
            || alarm.muted_until.is_some()
            || !alarm.notes.is_empty()
            || alarm.acknowledged_by.is_some()
            || alarm.severity != AlarmSeverity::Warning
    });
    let header = [
        "device",
        "rule",
        "since",
        "last message",
        "severity",
        "acknowledged by",
        "values",
        "sensor",
        "latest",
        "muted until",
        "note",
    ];
    let rows = alarms.iter().map(|alarm| {
        [
            alarm.device_id.clone(),
            alarm.rule.clone(),
            style::time(&alarm.since),
            style::time(alarm.last_message_time.as_deref().unwrap_or("never")),
            alarm.severity.name().to_owned(),
            or_nothing(alarm.acknowledged_by.as_ref()),
            values(alarm),
            or_nothing(alarm.sensor.as_ref()),
            pairs(&alarm.latest_values),
            style::time(or_nothing(alarm.muted_until.as_ref())),
            last_note(alarm),
        ]
    });
    table(if is_extended { 7 } else { 4 }, is_extended, header, rows)
}

pub(super) fn past_alarms(alarms: &[Alarm]) -> Table {
    let header = [
        "device",
        "rule",
        "raised",
        "cleared",
        "reason",
        "severity",
        "acknowledged by",
        "values",
        "sensor",
        "cleared by",
        "note",
    ];
    let rows = alarms.iter().map(|alarm| {
        [
            alarm.device_id.clone(),
            alarm.rule.clone(),
            style::time(&alarm.since),
            style::time(or_nothing(alarm.cleared_time.as_ref())),
            or_nothing(alarm.reason.as_ref()),
            alarm.severity.name().to_owned(),
            or_nothing(alarm.acknowledged_by.as_ref()),
            values(alarm),
            or_nothing(alarm.sensor.as_ref()),
            or_nothing(alarm.cleared_by.as_ref()),
            last_note(alarm),
        ]
    });
    table(8, true, header, rows)
}

pub(super) fn dry_run(alarms: &[Alarm]) -> Table {
    let header = ["device", "raised", "cleared", "values", "sensor"];
    let rows = alarms.iter().map(|alarm| {
        [
            alarm.device_id.clone(),
            style::time(&alarm.since),
            style::time(or_nothing(alarm.cleared_time.as_ref())),
            values(alarm),
            or_nothing(alarm.sensor.as_ref()),
        ]
    });
    table(4, true, header, rows)
}

pub(super) fn unjudged(devices: &[UnjudgedDevice]) -> Table {
    let mut table = Table::new(["device", "sensor", "time", "cause", "detail"]);
    for device in devices {
        table.row([
            device.device_id.clone(),
            or_nothing(device.sensor.as_ref()),
            style::time(or_nothing(device.time.as_ref())),
            device.cause.clone(),
            device.detail.clone(),
        ]);
    }
    table
}

/// Returns the end of a mute, or the hours of a recurring one.
pub(super) fn mute_time(mute: &AlarmMute) -> String {
    let Some(window) = &mute.window else {
        return style::time(mute.until.as_deref().unwrap_or_default());
    };
    let days = if window.days.is_empty() {
        "day".to_owned()
    } else {
        window.days.join(",")
    };
    let zone = window.time_zone.as_deref().unwrap_or("UTC");
    format!("every {days} {}-{} {zone}", window.from, window.to)
}

pub(super) fn mutes(mutes: &[AlarmMute]) -> Table {
    let or_all = |text: Option<String>| text.unwrap_or_else(|| "(all)".to_owned());
    let mut table = Table::new(["id", "until", "devices", "rule", "sensor", "by", "note"]);
    for mute in mutes {
        let devices = &mute.device_ids;
        table.row([
            mute.id.to_string(),
            mute_time(mute),
            or_all((!devices.is_empty()).then(|| devices.join(", "))),
            or_all(mute.rule.clone()),
            or_all(mute.sensor.clone()),
            mute.created_by.clone(),
            or_nothing(mute.note.as_ref()),
        ]);
    }
    table
}

/// Returns a table of the first `fixed` columns. An extended one also has each further column that has a value.
fn table<const N: usize>(
    fixed: usize,
    is_extended: bool,
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> Table {
    let rows = Vec::from_iter(rows);
    let has_value = |index: usize| rows.iter().any(|row| row[index] != NOTHING);
    let shown =
        Vec::from_iter((0..N).filter(|&index| index < fixed || (is_extended && has_value(index))));
    let select =
        |cells: &[String; N]| Vec::from_iter(shown.iter().map(|&index| cells[index].clone()));
    let mut table = Table::with_header(select(&header.map(str::to_owned)));
    for row in &rows {
        table.push(select(row));
    }
    table
}

/// Returns the numbers of judged and unjudged devices, if the rule reads messages.
fn coverage(rule: &AlarmRule) -> [Option<String>; 2] {
    let Some(coverage) = &rule.coverage else {
        return [None, None];
    };
    let suffix = if coverage.complete { "" } else { " so far" };
    [coverage.judged_devices, coverage.unjudged_devices]
        .map(|count| Some(format!("{count}{suffix}")))
}

fn values(alarm: &Alarm) -> String {
    match &alarm.field {
        Some(field) => format!("{field} has stopped"),
        None => pairs(&alarm.values),
    }
}

fn pairs(values: &BTreeMap<String, Value>) -> String {
    if values.is_empty() {
        return NOTHING.to_owned();
    }
    let pairs = values.iter();
    Vec::from_iter(pairs.map(|(name, value)| format!("{name} = {value}"))).join(", ")
}

fn last_note(alarm: &Alarm) -> String {
    or_nothing(alarm.notes.last().map(|note| &note.text))
}

fn or_nothing(text: Option<&String>) -> String {
    text.map_or(NOTHING, String::as_str).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_of_a_rule_have_labels_in_words() {
        let rule = AlarmRule {
            raise_when: Some("$body.t > 8".to_owned()),
            ..AlarmRule::default()
        };
        let fields = rule_fields(&rule);
        for (label, value) in [
            ("raised when", "$body.t > 8"),
            ("watches", "all devices"),
            ("silent for", ""),
        ] {
            assert!(fields.contains(&(label, value.to_owned())), "{fields:?}");
        }
    }

    #[test]
    fn alarms_on_silence_alone_keep_their_four_columns() {
        let silent = Alarm {
            device_id: "meter".to_owned(),
            rule: "r".to_owned(),
            since: "t".to_owned(),
            ..Alarm::default()
        };
        let mut warm = silent.clone();
        warm.raise_when = Some("$body.t > 8".to_owned());
        warm.values.insert("$body.t".to_owned(), 9.5.into());
        let alarms = [silent, warm];
        assert_eq!(
            open_alarms(&alarms[..1]).to_string(),
            "device  rule  since  last message\nmeter   r     t      never\n"
        );
        let both = open_alarms(&alarms).to_string();
        assert!(both.ends_with("$body.t = 9.5\n"), "{both}");
    }
}
