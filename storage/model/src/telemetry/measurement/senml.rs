//! Applies the base fields of SenML (RFC 8428, 4.6) to each record, so that a path can read any record by itself.

use std::borrow::Cow;

use serde_json::Value;

use super::{Measurement, round};

const BASE_FIELDS: [&str; 4] = ["bn", "bt", "bu", "bv"];

/// Returns a body whose packs are resolved. A record keeps its `n`, and gets the `bn` that applies to it.
pub(super) fn resolve(body: &Value) -> Cow<'_, Value> {
    let mut body = Cow::Borrowed(body);
    if has_pack(&body) {
        resolve_all(body.to_mut());
    }
    body
}

/// Returns whether the first item has a base field. SenML also needs names; without them, `bv` may be a battery's voltage.
pub(super) fn is_pack(items: &[Value]) -> bool {
    let has_base = |first: &Value| BASE_FIELDS.iter().any(|name| first.get(name).is_some());
    items.first().is_some_and(has_base)
        && items
            .iter()
            .any(|it| it["bn"].is_string() || it["n"].is_string())
}

fn has_pack(value: &Value) -> bool {
    match value {
        Value::Array(items) => is_pack(items) || items.iter().any(has_pack),
        Value::Object(members) => members.values().any(has_pack),
        _ => false,
    }
}

fn resolve_all(value: &mut Value) {
    match value {
        Value::Array(items) if is_pack(items) => resolve_pack(items),
        Value::Array(items) => items.iter_mut().for_each(resolve_all),
        Value::Object(members) => members.values_mut().for_each(resolve_all),
        _ => {}
    }
}

fn resolve_pack(items: &mut [Value]) {
    let mut bases = BASE_FIELDS.map(|_| Value::Null);
    for record in items.iter_mut().filter_map(Value::as_object_mut) {
        for (name, base) in BASE_FIELDS.iter().zip(&mut bases) {
            match record.remove(*name) {
                // Each record gets a copy, so a text is cut just beyond the longest valid name.
                Some(Value::String(text)) => {
                    *base =
                        text[..text.ceil_char_boundary(Measurement::MAX_SENSOR_BYTES + 1)].into();
                }
                Some(number @ Value::Number(_)) => *base = number,
                _ => {}
            }
        }
        let [name, time, unit, value] = &bases;
        for (key, base) in [("bn", name), ("u", unit)]
            .into_iter()
            .filter(|it| !it.1.is_null())
        {
            record.entry(key).or_insert_with(|| base.clone());
        }
        if let Some(base) = time.as_f64() {
            let offset = record.get("t").and_then(Value::as_f64).unwrap_or_default();
            record.insert("t".to_owned(), (base + offset).into());
        }
        if let Some((base, offset)) = value.as_f64().zip(record.get("v").and_then(Value::as_f64)) {
            record.insert("v".to_owned(), round(base + offset).into());
        }
    }
}
