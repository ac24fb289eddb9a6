//! Finds reasons why a valid alarm rule may never raise an alarm.

use std::fmt::Display;
use std::time::Duration;

use roost_actors::client::HubClient;
use roost_model::alarm::{DryRun, DryRunFindings};
use roost_model::document::{AlarmRule, AlarmRuleSpec};
use roost_model::query::{QueryText, Source};
use roost_service::prelude::*;
use tokio::time::timeout;

use super::sources;

/// How long the response to a saved rule waits for each check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of the newest events that a saved rule is tried on.
const SAMPLE_EVENTS: u64 = 16_384;

/// Returns the warnings for a rule, given the number of its devices and its dry run, where those are known.
pub(super) fn describe(
    hub: &HubClient,
    rule: &AlarmRule,
    devices: Option<u64>,
    dry_run: Option<&(DryRun, DryRunFindings)>,
) -> Vec<String> {
    let condition = rule.target_condition.trim();
    let mut warnings = QueryText::Condition(condition, Source::Devices).stored_warnings();
    if devices == Some(0) && !condition.is_empty() {
        warnings.push(format!("no device matches the condition {condition:.256}"));
    }
    warnings.extend(rule.warnings());
    if let Some(measurement) = rule
        .measurement()
        .and_then(|name| hub.measurement(&name).ok())
    {
        warnings.extend(rule.range_warnings(&measurement));
    }
    if let Some((run, findings)) = dry_run {
        warnings.extend(run.warnings());
        warnings.extend(findings.warnings.values().cloned());
    }
    warnings
}

/// Checks a saved rule against the hub's devices, and against its newest events if `reads_events` is set. The rule is
/// already stored, so a check that fails or takes too long results in a warning.
pub(super) async fn check_saved(
    hub: &HubClient,
    name: &str,
    (spec, rule): (&AlarmRuleSpec, &AlarmRule),
    reads_events: bool,
) -> Vec<String> {
    let devices = async {
        if rule.target_condition.trim().is_empty() {
            return None;
        }
        let count = Box::pin(hub.count_alarm_targets(&rule.target_condition));
        Some(run_check("the devices", count).await)
    };
    let sample = async {
        if rule.value.is_none() || !reads_events {
            return None;
        }
        let run = Box::pin(hub.dry_run_alarm_rule(name, spec, Some(SAMPLE_EVENTS)));
        Some(run_check("recent messages", run).await)
    };
    let sources = async {
        if !reads_events {
            return Ok(Vec::new());
        }
        run_check(
            "the devices' fields",
            Box::pin(sources::find_warnings(hub, rule)),
        )
        .await
    };
    let (devices, sample, sources) = tokio::join!(devices, sample, sources);
    let (devices, sample) = (devices.transpose(), sample.transpose());
    let mut warnings = describe(
        hub,
        rule,
        devices.as_ref().ok().copied().flatten(),
        sample.as_ref().ok().and_then(Option::as_ref),
    );
    warnings.extend(sources.unwrap_or_else(|failure| vec![failure]));
    warnings.extend(devices.err());
    warnings.extend(sample.err());
    warnings
}

/// Returns the result of a check against `subject`, or a warning that it was not made.
async fn run_check<T, E: Display>(
    subject: &str,
    check: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    let cause = match timeout(CHECK_TIMEOUT, check).await {
        Ok(Ok(result)) => return Ok(result),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("that took more than {CHECK_TIMEOUT:?}"),
    };
    Err(format!(
        "the rule is saved, but was not checked against {subject}: {cause}"
    ))
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::run_check;

    #[actix_web::test]
    async fn only_a_check_that_fails_is_reported_as_not_made() {
        let check = |result: Result<u64, &'static str>| run_check("the devices", ready(result));
        assert_eq!(check(Ok(0)).await, Ok(0));
        assert_eq!(
            check(Err("no leader")).await.unwrap_err(),
            "the rule is saved, but was not checked against the devices: no leader"
        );
    }
}
