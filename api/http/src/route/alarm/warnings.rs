//! Finds reasons why a valid alarm rule may never raise an alarm.

use std::time::Duration;

use roost_actors::client::HubClient;
use roost_model::ByteSize;
use roost_model::alarm::DryRun;
use roost_model::document::{AlarmRule, AlarmRuleSpec};
use roost_model::query::{QueryText, Source};
use tokio::time::timeout;

/// How long the response to a saved rule waits for each check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// How much of the newest events a saved rule is tried on.
const SAMPLE_SIZE: ByteSize = ByteSize::mebibytes(4);

/// Returns the warnings for a rule, given the number of its devices and its dry run, where those are known.
pub(super) fn describe(
    rule: &AlarmRule,
    devices: Option<u64>,
    dry_run: Option<&DryRun>,
) -> Vec<String> {
    let condition = rule.target_condition.trim();
    let mut warnings = QueryText::Condition(condition, Source::Devices).stored_warnings();
    if devices == Some(0) && !condition.is_empty() {
        warnings.push(format!("no device matches the condition {condition:.256}"));
    }
    warnings.extend(rule.warnings());
    warnings.extend(dry_run.into_iter().flat_map(DryRun::warnings));
    warnings
}

/// Checks a saved rule against the hub's devices, and against its newest events if `reads_events` is set. The rule is
/// already stored, so a check that fails or takes too long is left out.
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
        timeout(CHECK_TIMEOUT, count).await.ok()?.ok()
    };
    let sample = async {
        if rule.value.is_none() || !reads_events {
            return None;
        }
        let run = Box::pin(hub.dry_run_alarm_rule(name, spec, Some(SAMPLE_SIZE)));
        timeout(CHECK_TIMEOUT, run).await.ok()?.ok()
    };
    let (devices, sample) = tokio::join!(devices, sample);
    describe(rule, devices, sample.as_ref())
}
