//! Reads the body of a request that saves an alarm rule.

use std::time::Duration;

use roost_admin::alarm::AlarmRuleRequest;
use roost_model::alarm::Severity;
use roost_model::document::{AlarmRule, AlarmRuleSpec, AlarmTrigger, ValueTrigger};
use roost_model::duration;
use serde_json::{Map, Value};

use crate::error::{ApiError, Code};

/// The fields that only a response has. A request may repeat them, so that a rule can be read, edited and written.
const READ_ONLY_FIELDS: [&str; 5] = [
    "name",
    "createdTime",
    "matchedDevices",
    "openAlarms",
    "warnings",
];

/// Returns the rule that `fields` describe. `stored` is the rule that it would replace.
///
/// Clients of earlier releases know only `silentFor` and `targetCondition`. So that they cannot drop the other fields
/// unnoticed, an absent severity is kept, and a rule cannot change its kind.
pub(super) fn parse(
    fields: Map<String, Value>,
    stored: Option<&AlarmRule>,
) -> Result<AlarmRuleSpec, ApiError> {
    let mut request = read_fields(fields)?;
    let target_condition = request.target_condition.take().unwrap_or_default();
    let severity = match request.severity.take() {
        None => stored.map(|rule| rule.severity).unwrap_or_default(),
        Some(text) => Severity::parse(&text)
            .ok_or_else(|| ApiError::unknown_value("severity", &text, &["warning", "critical"]))?,
    };
    let trigger = trigger(request)?;
    let is_on_values = matches!(trigger, AlarmTrigger::Value(_));
    if stored.is_some_and(|rule| rule.value.is_some() != is_on_values) {
        let (old, new) = if is_on_values {
            ("silentFor", "raiseWhen")
        } else {
            ("raiseWhen", "silentFor")
        };
        let text = format!(
            "the rule has {old}, which cannot be replaced by {new}: delete the rule first, or use another name"
        );
        return Err(ApiError::new(Code::CONFLICT, text));
    }
    Ok(AlarmRuleSpec {
        trigger,
        target_condition,
        severity,
    })
}

/// Refuses unknown fields, because a mistyped `targetCondition` would select all devices.
fn read_fields(fields: Map<String, Value>) -> Result<AlarmRuleRequest, ApiError> {
    let mut request = AlarmRuleRequest::default();
    for (name, value) in fields {
        let field = match name.as_str() {
            "silentFor" => &mut request.silent_for,
            "raiseWhen" => &mut request.raise_when,
            "for" => &mut request.hold_for,
            "clearWhen" => &mut request.clear_when,
            "targetCondition" => &mut request.target_condition,
            "severity" => &mut request.severity,
            other if READ_ONLY_FIELDS.contains(&other) => continue,
            other => {
                return Err(ApiError::invalid(format!(
                    "an alarm rule has no field {other:.64}, only silentFor, raiseWhen, for, clearWhen, \
                     targetCondition and severity"
                )));
            }
        };
        let text: Option<String> = serde_json::from_value(value)
            .map_err(|_| ApiError::invalid(format!("{name} must be a string")))?;
        *field = text.filter(|text| !text.trim().is_empty());
    }
    Ok(request)
}

fn trigger(request: AlarmRuleRequest) -> Result<AlarmTrigger, ApiError> {
    let has_value_fields = request.hold_for.is_some() || request.clear_when.is_some();
    match (request.silent_for, request.raise_when) {
        (None, Some(raise_when)) => {
            let hold_for = request.hold_for.map(|text| parse_duration("for", &text));
            Ok(AlarmTrigger::Value(ValueTrigger {
                raise_when,
                hold_for: hold_for.transpose()?.unwrap_or_default(),
                clear_when: request.clear_when.unwrap_or_default(),
            }))
        }
        (Some(_), None) if has_value_fields => Err(ApiError::invalid(
            "for and clearWhen need raiseWhen; a rule with silentFor cannot have them",
        )),
        (Some(text), None) => parse_duration("silentFor", &text).map(AlarmTrigger::Silence),
        (Some(_), Some(_)) => Err(ApiError::invalid(
            "a rule has either silentFor or raiseWhen: create one rule for each",
        )),
        (None, None) => Err(ApiError::invalid(
            "a rule needs raiseWhen, such as `$body.temperature > 8`, or silentFor, such as `15m`",
        )),
    }
}

fn parse_duration(field: &str, text: &str) -> Result<Duration, ApiError> {
    duration::parse(text)
        .map_err(|error| ApiError::invalid(format!("{field}: {:.256}", error.to_string())))
}
