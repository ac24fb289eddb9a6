//! Describes a rollout's rules, one to a line.

use std::time::Duration;

use roost::output::{one_line, value_text};
use roost_model::duration;
use roost_model::job::{Abort, AbortAction, Rollout};
use serde_json::Value;

use crate::style;

/// Returns the names and descriptions of the rules in a job's field `rollout`. Rules that are not set are empty.
pub(super) fn describe(rollout: &Value) -> Vec<(&'static str, String)> {
    // The job is no rollout, or comes from a newer release that has more fields.
    let Ok(rules) = serde_json::from_value::<Rollout>(rollout.clone()) else {
        return vec![("rollout", value_text(rollout))];
    };
    let when = |is_set: bool, text: String| if is_set { text } else { String::new() };
    let condition =
        |text: &Option<String>| one_line(text.as_deref().unwrap_or_default()).into_owned();
    let waves = Vec::from_iter(rules.waves.iter().copied().map(String::from)).join(", ");
    let approval = when(rules.manual, "; pauses after each".to_owned());
    let rate = rules.rate_per_minute.map(|rate| format!("{rate} a minute"));
    let retries = format!(
        "{}, after {}",
        rules.retries,
        seconds(rules.retry_delay_seconds)
    );
    let continuous = "adds devices that match later".to_owned();
    vec![
        (
            "waves",
            when(!waves.is_empty(), format!("{waves}{approval}")),
        ),
        (
            "soak",
            when(rules.soak_seconds > 0, seconds(rules.soak_seconds)),
        ),
        ("succeeds if", condition(&rules.succeed_when)),
        ("fails if", condition(&rules.fail_when)),
        (
            "timeout",
            when(rules.succeed_when.is_some(), seconds(rules.timeout_seconds)),
        ),
        ("retries", when(rules.retries > 0, retries)),
        ("halts", rules.abort.map(threshold).unwrap_or_default()),
        ("rate", rate.unwrap_or_default()),
        ("window", value_text(&rollout["window"])),
        ("continuous", when(rules.continuous, continuous)),
    ]
}

fn threshold(abort: Abort) -> String {
    let action = match abort.action {
        AbortAction::Pause => "pauses",
        AbortAction::Cancel => "cancels",
    };
    format!(
        "{action} above {}% failed, once {} or a wave have finished",
        abort.failed_percent,
        style::quantity(abort.min_devices, "device", "devices")
    )
}

fn seconds(count: u32) -> String {
    duration::to_text(Duration::from_secs(count.into()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn lines(rollout: &Value) -> Vec<String> {
        let rules = describe(rollout).into_iter();
        let set = rules.filter(|(_, text)| !text.is_empty());
        set.map(|(name, text)| format!("{name}: {text}")).collect()
    }

    #[test]
    fn each_rule_that_is_set_gets_a_line() {
        let rollout = json!({"waves": ["2", "100%"], "soakSeconds": 600, "abort": {"failedPercent": 5},
            "succeedWhen": "properties.reported.v = 2"});
        assert_eq!(
            lines(&rollout),
            [
                "waves: 2, 100%",
                "soak: 10m",
                "succeeds if: properties.reported.v = 2",
                "timeout: 1h",
                "halts: pauses above 5% failed, once 10 devices or a wave have finished",
            ]
        );
        assert_eq!(lines(&Value::Null), [""; 0]);
        assert_eq!(lines(&json!({"newer": 1})), [r#"rollout: {"newer":1}"#]);
    }
}
