//! Reads alarm rules, and the fields that other requests about alarms share.

use std::time::Duration;

use roost_admin::alarm::AlarmRuleRequest;
use roost_model::alarm::Severity;
use roost_model::document::{AlarmRule, AlarmRuleSpec, AlarmTrigger, RuleOptions, ValueTrigger};
use roost_model::{DeviceId, Timestamp, duration};
use serde_json::{Map, Value};

use crate::error::{ApiError, Code};

/// The fields that only a response has. A request may repeat them, so that a rule can be read, edited and written.
const READ_ONLY_FIELDS: [&str; 6] = [
    "name",
    "createdTime",
    "matchedDevices",
    "openAlarms",
    "warnings",
    "coverage",
];

/// Returns the rule that `fields` describe. `stored` is the rule that it would replace.
///
/// A client may know only `silentFor` and `targetCondition`. So that it cannot drop the other fields unnoticed, an
/// absent severity or option is kept, and a rule cannot change its kind.
pub(super) fn parse(
    mut fields: Map<String, Value>,
    stored: Option<&AlarmRule>,
) -> Result<AlarmRuleSpec, ApiError> {
    let mut options = stored.map(|rule| rule.options.clone()).unwrap_or_default();
    let every_item = fields.get("everyItem").and_then(Value::as_bool);
    take_options(&mut fields, &mut options)?;
    let mut request = read_fields(fields)?;
    let target_condition = request.target_condition.take().unwrap_or_default();
    let severity = match request.severity.take() {
        None => stored.map(|rule| rule.severity).unwrap_or_default(),
        Some(text) => parse_severity(&text)?,
    };
    let trigger = trigger(request)?;
    let is_on_values = matches!(trigger, AlarmTrigger::Value(_));
    if stored.is_some_and(|rule| rule.trigger().is_some() != is_on_values) {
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
    let selects_items = options.selects_items(match &trigger {
        AlarmTrigger::Value(value) => Some(value),
        AlarmTrigger::Silence(_) => None,
    });
    match every_item {
        Some(false) if selects_items => {
            return Err(ApiError::invalid(
                "everyItem cannot be false: a rule tests every item that it selects, so name one by its index instead",
            ));
        }
        None => options.tests_every_item &= selects_items,
        Some(_) => {}
    }
    Ok(AlarmRuleSpec {
        trigger,
        target_condition,
        severity,
        options,
    })
}

/// Moves the options that a request has from `fields` to `options`.
fn take_options(
    fields: &mut Map<String, Value>,
    options: &mut RuleOptions,
) -> Result<(), ApiError> {
    for (name, option) in [
        ("field", &mut options.field),
        ("per", &mut options.per),
        ("timeFrom", &mut options.time_from),
    ] {
        if let Some(value) = fields.remove(name) {
            *option = parse_text(name, value)?.unwrap_or_default();
        }
    }
    for (name, option) in [
        ("clearAfter", &mut options.clear_after),
        ("keepFor", &mut options.keep_for),
    ] {
        if let Some(value) = fields.remove(name) {
            let time = parse_text(name, value)?.map(|text| parse_duration(name, &text));
            *option = time.transpose()?.unwrap_or_default();
        }
    }
    options.tests_every_item = match fields.remove("everyItem") {
        None => options.tests_every_item,
        Some(Value::Bool(is_set)) => is_set,
        Some(value) if value.is_null() || value.as_str() == Some("") => false,
        Some(_) => return Err(ApiError::invalid("everyItem must be true or false")),
    };
    Ok(())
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
                     targetCondition, severity, field, per, timeFrom, everyItem, clearAfter and keepFor"
                )));
            }
        };
        *field = parse_text(&name, value)?;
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

/// Returns `None` for null and for a blank string.
fn parse_text(field: &str, value: Value) -> Result<Option<String>, ApiError> {
    let text: Option<String> = serde_json::from_value(value)
        .map_err(|_| ApiError::invalid(format!("{field} must be a string")))?;
    Ok(text.filter(|text| !text.trim().is_empty()))
}

pub(super) fn parse_severity(text: &str) -> Result<Severity, ApiError> {
    Severity::parse(text)
        .ok_or_else(|| ApiError::unknown_value("severity", text, &["warning", "critical"]))
}

pub(super) fn parse_device(field: &str, text: &str) -> Result<DeviceId, ApiError> {
    DeviceId::parse(text).map_err(|error| ApiError::invalid(format!("{field}: {error}")))
}

pub(super) fn parse_time(field: &str, text: &str) -> Result<Timestamp, ApiError> {
    Timestamp::parse_strict(text).map_err(|error| ApiError::invalid(format!("{field} {error}")))
}

pub(super) fn parse_duration(field: &str, text: &str) -> Result<Duration, ApiError> {
    duration::parse(text)
        .map_err(|error| ApiError::invalid(format!("{field}: {:.256}", error.to_string())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_absent_option_is_kept_and_an_empty_one_is_removed() {
        let mut options = RuleOptions::default();
        for (body, is_set) in [
            (
                r#"{"per":"$body.id","keepFor":"1m","everyItem":true}"#,
                true,
            ),
            ("{}", true),
            (r#"{"per":"","keepFor":null,"everyItem":false}"#, false),
        ] {
            let mut fields: Map<String, Value> = serde_json::from_str(body).unwrap();
            take_options(&mut fields, &mut options).unwrap();
            let found = [
                !options.per.is_empty(),
                !options.keep_for.is_zero(),
                options.tests_every_item,
            ];
            assert_eq!(found, [is_set; 3], "{body}");
        }
    }
}
