//! `/alarms/rules`: the rules that raise alarms.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::http::header::IF_NONE_MATCH;
use roost_admin::alarm::AlarmRule;
#[cfg(test)]
use roost_admin::alarm::AlarmRuleRequest;
use roost_model::alarm::{AlarmCounts, CoverageCounts};
use roost_model::document::{AlarmRule as StoredRule, AlarmRuleSpec, AlarmTrigger, RuleOptions};
use roost_model::{ErrorCode, Precondition, Timestamp, duration};
use roost_service::prelude::*;

use super::{document, request, sources, warnings};
use crate::audit::Record;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::headers::if_match;
use crate::respond::{self, HandlerResult};

/// How long the response to a saved rule waits for the hub to examine all devices.
const COVERAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Lists the alarm rules, ordered by name. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/alarms/rules", operation_id = "listAlarmRules",
    responses((status = 200, body = Vec<AlarmRule>), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let rules = call.hub().alarm_rules()?;
    let counts = call.hub().alarm_counts().await?;
    let coverage = call.hub().alarm_coverage(Duration::ZERO).await?;
    let rules = rules
        .iter()
        .map(|(name, rule)| with_counts(name, rule, &counts, &coverage));
    respond::document(&Vec::from_iter(rules))
}

/// Reads an alarm rule and its counts. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/alarms/rules/{name}", operation_id = "getAlarmRule",
    responses((status = 200, body = AlarmRule, headers(("ETag" = String))), (status = 404), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let name = call.params.get("name");
    let rule = call.hub().alarm_rule(name)?;
    let counts = call.hub().alarm_counts().await?;
    let coverage = call.hub().alarm_coverage(Duration::ZERO).await?;
    let response = with_counts(name, &rule, &counts, &coverage);
    respond::tagged(StatusCode::OK, &rule.etag().to_string(), &response)
}

/// Creates or replaces an alarm rule. Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/alarms/rules/{name}", operation_id = "putAlarmRule",
    params(
        ("name" = String, Path, description = "1 to 64 letters, digits, `-`, `.` or `_`"),
        ("dryRun" = Option<bool>, Query,
            description = "Stores nothing. Counts the devices, and tries a rule on values on the last day's events"),
        ("If-Match" = Option<String>, Header,
            description = "Replace the rule only if it has this ETag; `*` is ignored"),
        ("If-None-Match" = Option<String>, Header, description = "`*`: do not replace a rule")),
    request_body = AlarmRuleRequest,
    responses(
        (status = 200, body = AlarmRule, headers(("ETag" = String))),
        (status = 403, description = "The hub has `alarms.max_rules` rules"),
        (status = 409, description = "The rule exists or is of the other kind"),
        (status = 412), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let is_dry_run = call.query.flag("dryRun")?;
    if is_dry_run {
        Record::set_details(&call.request, "dry run");
    }
    let fields = call.json().await?;
    let (hub, name) = (call.hub(), call.params.get("name"));
    let may_replace = !call.headers().contains_key(IF_NONE_MATCH);
    let stored = hub.alarm_rules()?.remove(name);
    let spec = request::parse(fields, stored.as_ref().filter(|_| may_replace))?;
    // Clients that send `*` with every request create rules with it.
    let precondition = if_match(call.headers()).filter(|given| *given != Precondition::Any);
    let precondition = precondition.unwrap_or_default();
    if is_dry_run {
        check_replacement(name, stored.as_ref(), may_replace, precondition)?;
        return dry_run(&call, name, &spec).await;
    }
    Record::set_details(&call.request, &audit_details(&spec));
    let rule = hub
        .save_alarm_rule(name, &spec, may_replace, precondition)
        .await?;
    let is_new_severity = stored.is_some_and(|before| {
        let severity = rule.severity;
        before.severity != severity && rule == StoredRule { severity, ..before }
    });
    let reads_events = !is_new_severity && call.require_all_events("a dry run").is_ok();
    let warnings = warnings::check_saved(hub, name, (&spec, &rule), reads_events).await;
    // The rule is stored, so missing counts must not fail the request.
    let coverage = match rule.value {
        Some(_) => hub
            .alarm_coverage(COVERAGE_TIMEOUT)
            .await
            .unwrap_or_default(),
        None => BTreeMap::new(),
    };
    let counts = hub.alarm_counts().await.unwrap_or_default();
    let mut response = with_counts(name, &rule, &counts, &coverage);
    response.warnings = warnings;
    respond::tagged(StatusCode::OK, &rule.etag().to_string(), &response)
}

/// Deletes an alarm rule, and clears its alarms. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/alarms/rules/{name}", operation_id = "deleteAlarmRule",
    responses((status = 204), (status = 404), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    call.hub()
        .delete_alarm_rule(call.params.get("name"))
        .await?;
    respond::no_content()
}

async fn dry_run(call: &Call, name: &str, spec: &AlarmRuleSpec) -> HandlerResult {
    let hub = call.hub();
    let rule = hub.preview_alarm_rule(name, spec)?;
    if rule.value.is_some() {
        call.require_all_events("a dry run")?;
    }
    let work = async {
        let run = match rule.value {
            Some(_) => Some(hub.dry_run_alarm_rule(name, spec, None).await?),
            None => None,
        };
        let devices = hub.count_alarm_targets(&rule.target_condition).await?;
        Ok::<_, ApiError>((
            run,
            devices,
            Box::pin(sources::find_warnings(hub, &rule)).await?,
        ))
    };
    let (run, devices, source_warnings) = call.caller().until_revoked(work).await??;
    let mut response = document::rule(name, &rule);
    response.matched_devices = devices;
    response.warnings = warnings::describe(hub, &rule, Some(devices), run.as_ref());
    response.warnings.extend(source_warnings);
    if let Some((run, findings)) = run {
        response.dry_run = Some(document::dry_run(run));
        response.coverage = Some(document::coverage(findings.coverage));
    }
    respond::document(&response)
}

/// Refuses a dry run as the request would be refused without it.
fn check_replacement(
    name: &str,
    stored: Option<&StoredRule>,
    may_replace: bool,
    precondition: Precondition,
) -> Result<(), ApiError> {
    if !precondition.allows(stored.map(StoredRule::etag)) {
        let text = "the alarm rule does not have the ETag in If-Match";
        return Err(ApiError::new(ErrorCode::PreconditionFailed, text));
    }
    if stored.is_some() && !may_replace {
        let text = format!("an alarm rule with the name {name} already exists");
        return Err(ApiError::new(Code::CONFLICT, text));
    }
    Ok(())
}

fn audit_details(spec: &AlarmRuleSpec) -> String {
    let mut trigger = match &spec.trigger {
        AlarmTrigger::Silence(time) => format!("silentFor={}", duration::to_text(*time)),
        AlarmTrigger::Value(value) => format!(
            "for={}; raiseWhen={:.1024}; clearWhen={:.1024}",
            duration::to_text(value.hold_for),
            value.raise_when,
            value.clear_when
        ),
    };
    let options = &spec.options;
    if *options != RuleOptions::default() {
        trigger += &format!(
            "; field={:.256}; per={:.256}; timeFrom={:.256}; everyItem={}; clearAfter={}; keepFor={}",
            options.field,
            options.per,
            options.time_from,
            options.tests_every_item,
            duration::to_text(options.clear_after),
            duration::to_text(options.keep_for)
        );
    }
    let (severity, target) = (spec.severity.name(), &spec.target_condition);
    format!("severity={severity}; {trigger}; targetCondition={target:.1024}")
}

fn with_counts(
    name: &str,
    rule: &StoredRule,
    counts: &BTreeMap<Timestamp, AlarmCounts>,
    coverage: &BTreeMap<String, CoverageCounts>,
) -> AlarmRule {
    let counts = counts.get(&rule.created_at).copied().unwrap_or_default();
    let mut response = document::rule(name, rule);
    response.matched_devices = counts.matched;
    response.open_alarms = counts.open;
    response.coverage = coverage.get(name).copied().map(document::coverage);
    response
}
