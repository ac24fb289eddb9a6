//! The digital twin of a Plug and Play device: a view of its twin, and JSON Patch (RFC 6902) to and from it.
//!
//! Source: "Understand IoT Plug and Play digital twins".

mod patch;
#[cfg(test)]
mod tests;

use serde::Serialize;
use serde_json::{Map, Value, json};

pub use self::patch::{InvalidPatch, desired_patch};
use crate::id::DeviceId;
use crate::twin::{Entry, ObjectRef, TwinRef, ValueRef};

const METADATA: &str = "$metadata";
/// The key and value that mark an object as a component.
pub(crate) const COMPONENT: (&str, &str) = ("__t", "c");

/// Returns the document of `GET /digitaltwins/{id}`. `model` is empty for a device that has named none.
pub fn view(device: &DeviceId, model: &str, twin: &TwinRef<'_>) -> Value {
    let mut view = properties(twin.desired, twin.reported, true);
    view.insert("$dtId".to_owned(), device.as_str().into());
    let mut view = Value::Object(view);
    view[METADATA]["$model"] = model.into();
    view
}

/// Returns the JSON Patch operations that turn `before` into `after`.
pub fn diff(before: &Value, after: &Value) -> Vec<Value> {
    let mut operations = Vec::new();
    add_differences("", before, after, &mut operations);
    operations
}

fn add_differences(path: &str, before: &Value, after: &Value, operations: &mut Vec<Value>) {
    let (Value::Object(before), Value::Object(after)) = (before, after) else {
        if before != after {
            operations.push(json!({"op": "replace", "path": path, "value": after}));
        }
        return;
    };
    let below = |name: &str| format!("{path}/{}", name.replace('~', "~0").replace('/', "~1"));
    for name in before.keys().filter(|name| !after.contains_key(*name)) {
        operations.push(json!({"op": "remove", "path": below(name)}));
    }
    for (name, value) in after {
        match before.get(name) {
            Some(old) => add_differences(&below(name), old, value, operations),
            None => operations.push(json!({"op": "add", "path": below(name), "value": value})),
        }
    }
}

/// Returns the properties and `$metadata` of the root, or of a component.
fn properties(
    desired: ObjectRef<'_>,
    reported: ObjectRef<'_>,
    is_root: bool,
) -> Map<String, Value> {
    let mut values = Map::new();
    let mut metadata = Map::new();
    let component = |section, name: &str| component_in(section, name).filter(|_| is_root);
    for Entry { key, .. } in desired.iter().chain(reported.iter()) {
        let is_done = values.contains_key(key) || metadata.contains_key(key);
        if is_done || !is_root && key == COMPONENT.0 {
            continue;
        }
        if component(desired, key)
            .or(component(reported, key))
            .is_some()
        {
            let inner = properties(object_in(desired, key), object_in(reported, key), false);
            values.insert(key.to_owned(), inner.into());
            continue;
        }
        let mut facts = Map::new();
        if let Some(wanted) = desired.entry(key) {
            facts.insert("desiredValue".to_owned(), to_json(wanted.value));
            let version = wanted.stamp.and_then(|stamp| stamp.version);
            facts.extend(version.map(|version| ("desiredVersion".to_owned(), version.into())));
        }
        if let Some(actual) = reported.entry(key) {
            values.insert(key.to_owned(), reported_value(&actual, &mut facts));
        }
        metadata.insert(key.to_owned(), facts.into());
    }
    values.insert(METADATA.to_owned(), metadata.into());
    values
}

/// Returns a reported property's value, and adds its update time and any acknowledgement to `facts`.
fn reported_value(reported: &Entry<'_>, facts: &mut Map<String, Value>) -> Value {
    let acknowledged = match reported.value {
        ValueRef::Object(object) if object.get("ac").is_some() && object.get("av").is_some() => {
            object
        }
        _ => ObjectRef::EMPTY,
    };
    for (member, name) in [
        ("ac", "ackCode"),
        ("av", "ackVersion"),
        ("ad", "ackDescription"),
    ] {
        facts.extend(
            acknowledged
                .get(member)
                .map(|value| (name.to_owned(), to_json(value))),
        );
    }
    let updated = reported.stamp.map(|stamp| stamp.at.to_iso());
    facts.extend(updated.map(|at| ("lastUpdateTime".to_owned(), at.into())));
    to_json(acknowledged.get("value").unwrap_or(reported.value))
}

fn object_in<'a>(section: ObjectRef<'a>, name: &str) -> ObjectRef<'a> {
    match section.get(name) {
        Some(ValueRef::Object(object)) => object,
        _ => ObjectRef::EMPTY,
    }
}

fn component_in<'a>(section: ObjectRef<'a>, name: &str) -> Option<ObjectRef<'a>> {
    let object = object_in(section, name);
    (object.get(COMPONENT.0) == Some(ValueRef::Text(COMPONENT.1))).then_some(object)
}

fn to_json(value: impl Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}
