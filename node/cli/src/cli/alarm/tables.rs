//! The tables of `roost alarm`. Scripts read the columns for silence by position, so further columns come last, and
//! only if a row needs them.

use roost::output::{Table, one_line};
use roost_admin::alarm::{Alarm, AlarmRule, AlarmSeverity};

use crate::style;

const NOTHING: &str = "-";

pub(super) fn rules(rules: &[AlarmRule]) -> Table {
    let is_extended = rules
        .iter()
        .any(|rule| rule.raise_when.is_some() || rule.severity != AlarmSeverity::Warning);
    let header = [
        "rule",
        "silent for",
        "devices",
        "alarms",
        "condition",
        "severity",
        "raised when",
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
        [
            rule.name.clone(),
            cell(&rule.silent_for),
            rule.matched_devices.to_string(),
            rule.open_alarms.to_string(),
            cell(&rule.target_condition),
            rule.severity.name().to_owned(),
            raised_when,
        ]
    });
    first_columns(if is_extended { header.len() } else { 5 }, header, rows)
}

/// Returns the labels and values of a rule for a terminal. A field that the rule lacks is empty.
pub(super) fn rule_fields(rule: &AlarmRule) -> [(&'static str, String); 10] {
    let text = |value: Option<&str>| one_line(value.unwrap_or_default()).into_owned();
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
        ("watches", text(Some(watched))),
        ("severity", rule.severity.name().to_owned()),
        ("devices", rule.matched_devices.to_string()),
        ("open alarms", rule.open_alarms.to_string()),
        ("created", style::time(&rule.created_time)),
    ]
}

pub(super) fn open_alarms(alarms: &[Alarm]) -> Table {
    let is_extended = alarms.iter().any(|alarm| {
        alarm.raise_when.is_some()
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
        ]
    });
    first_columns(if is_extended { header.len() } else { 4 }, header, rows)
}

pub(super) fn past_alarms(alarms: &[Alarm]) -> Table {
    let mut table = Table::new([
        "device",
        "rule",
        "raised",
        "cleared",
        "reason",
        "severity",
        "acknowledged by",
        "values",
    ]);
    for alarm in alarms {
        table.row([
            alarm.device_id.clone(),
            alarm.rule.clone(),
            style::time(&alarm.since),
            style::time(or_nothing(alarm.cleared_time.as_ref())),
            or_nothing(alarm.reason.as_ref()),
            alarm.severity.name().to_owned(),
            or_nothing(alarm.acknowledged_by.as_ref()),
            values(alarm),
        ]);
    }
    table
}

pub(super) fn dry_run(alarms: &[Alarm]) -> Table {
    let mut table = Table::new(["device", "raised", "cleared", "values"]);
    for alarm in alarms {
        table.row([
            alarm.device_id.clone(),
            style::time(&alarm.since),
            style::time(or_nothing(alarm.cleared_time.as_ref())),
            values(alarm),
        ]);
    }
    table
}

fn first_columns<const N: usize>(
    count: usize,
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> Table {
    let cut = |cells: [String; N]| Vec::from_iter(cells.into_iter().take(count));
    let mut table = Table::with_header(cut(header.map(str::to_owned)));
    rows.for_each(|row| table.push(cut(row)));
    table
}

fn values(alarm: &Alarm) -> String {
    if alarm.values.is_empty() {
        return NOTHING.to_owned();
    }
    let pairs = alarm.values.iter();
    Vec::from_iter(pairs.map(|(name, value)| format!("{name} = {value}"))).join(", ")
}

fn or_nothing(text: Option<&String>) -> String {
    text.map_or(NOTHING, String::as_str).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_of_a_rule_have_labels_in_words() {
        let mut rule = AlarmRule::default();
        rule.raise_when = Some("$body.t > 8".to_owned());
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
        let mut silent = Alarm::default();
        silent.device_id = "meter".to_owned();
        silent.rule = "r".to_owned();
        silent.since = "t".to_owned();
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
