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

/// Returns the document of `GET /digitaltwins/{id}`. `model` is empty if the device has announced no model id.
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
    let child_path = |name: &str| format!("{path}/{}", name.replace('~', "~0").replace('/', "~1"));
    for name in before.keys().filter(|name| !after.contains_key(*name)) {
        operations.push(json!({"op": "remove", "path": child_path(name)}));
    }
    for (name, value) in after {
        match before.get(name) {
            Some(old) => add_differences(&child_path(name), old, value, operations),
            None => operations.push(json!({"op": "add", "path": child_path(name), "value": value})),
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
        let mut property_metadata = Map::new();
        if let Some(desired_entry) = desired.entry(key) {
            property_metadata.insert("desiredValue".to_owned(), to_json(desired_entry.value));
            let version = desired_entry.stamp.and_then(|stamp| stamp.version);
            property_metadata
                .extend(version.map(|version| ("desiredVersion".to_owned(), version.into())));
        }
        if let Some(reported_entry) = reported.entry(key) {
            values.insert(
                key.to_owned(),
                reported_value(&reported_entry, &mut property_metadata),
            );
        }
        metadata.insert(key.to_owned(), property_metadata.into());
    }
    values.insert(METADATA.to_owned(), metadata.into());
    values
}

/// Returns a reported property's value, and adds its update time and any acknowledgement to `property_metadata`.
fn reported_value(reported: &Entry<'_>, property_metadata: &mut Map<String, Value>) -> Value {
    let acknowledged = match reported.value {
        ValueRef::Object(object) if object.get("ac").is_some() && object.get("av").is_some() => {
            object
        }
        _ => ObjectRef::EMPTY,
    };
    for (field, name) in [
        ("ac", "ackCode"),
        ("av", "ackVersion"),
        ("ad", "ackDescription"),
    ] {
        property_metadata.extend(
            acknowledged
                .get(field)
                .map(|value| (name.to_owned(), to_json(value))),
        );
    }
    let updated = reported.stamp.map(|stamp| stamp.at.to_iso());
    property_metadata.extend(updated.map(|at| ("lastUpdateTime".to_owned(), at.into())));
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
