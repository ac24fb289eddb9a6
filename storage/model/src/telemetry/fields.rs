//! Flattens a message's JSON body into named values.

use std::fmt::Write as _;

use serde_json::Value;

use crate::event::{Event, Record, SystemProperty};
use crate::plain::TOPIC_PROPERTY;

/// A body with more values is ignored.
const MAX_VALUES: usize = 8192;
/// A body with deeper nesting is ignored.
const MAX_DEPTH: usize = 32;
/// A value with a longer name is skipped.
pub(super) const MAX_NAME_BYTES: usize = 512;

/// Calls `visit` with the name and value of each scalar in a message. Returns `false` if the body is ignored.
pub(super) fn visit_fields(record: &Record, visit: &mut dyn FnMut(&str, &Value)) -> bool {
    let Ok(event) = record.event() else {
        return false;
    };
    let Some(body) = parse(&event.body) else {
        return false;
    };
    let mut name = prefix(&event).unwrap_or_default().to_owned();
    if name.is_empty() && is_scalar(&body) {
        return false;
    }
    walk(&body, &mut name, visit);
    true
}

fn parse(body: &[u8]) -> Option<Value> {
    let text = std::str::from_utf8(body).ok()?;
    // Devices written in C often send the string's terminator.
    let text = text.trim_start_matches('\u{feff}').trim_end_matches('\0');
    let body = serde_json::from_str(text).ok()?;
    (count_values(&body, MAX_DEPTH)? <= MAX_VALUES).then_some(body)
}

/// Returns the number of scalars, or `None` if one is nested more than `depth` levels deep.
fn count_values(value: &Value, depth: usize) -> Option<usize> {
    let count = |child: &Value| count_values(child, depth.checked_sub(1)?);
    match value {
        Value::Array(items) => items.iter().map(count).sum(),
        Value::Object(fields) => fields.values().map(count).sum(),
        _ => Some(1),
    }
}

/// Returns the topic of a plain MQTT message, or the Plug and Play component of any other.
fn prefix(event: &Event) -> Option<&str> {
    if event
        .system_property(SystemProperty::MqttDelivery)
        .is_none()
    {
        return event.system_property(SystemProperty::Subject);
    }
    let (_, topic) = event
        .properties
        .iter()
        .find(|(name, _)| name == TOPIC_PROPERTY)?;
    topic.as_deref()
}

fn is_scalar(value: &Value) -> bool {
    !value.is_array() && !value.is_object()
}

fn walk(value: &Value, name: &mut String, visit: &mut dyn FnMut(&str, &Value)) {
    let length = name.len();
    if length > MAX_NAME_BYTES {
        return;
    }
    match value {
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                // Writing to a String can't fail.
                let _ = write!(name, "[{index}]");
                walk(item, name, visit);
                name.truncate(length);
            }
        }
        Value::Object(fields) => {
            // Arrays come last, so that a long one does not use up the caller's limit on fields.
            let others = fields.iter().filter(|(_, child)| !child.is_array());
            let arrays = fields.iter().filter(|(_, child)| child.is_array());
            for (key, child) in others.chain(arrays) {
                if length > 0 {
                    name.push('.');
                }
                name.push_str(key);
                walk(child, name, visit);
                name.truncate(length);
            }
        }
        _ => visit(name, value),
    }
}
