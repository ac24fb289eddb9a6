//! Turns a JSON Patch of a digital twin into a merge patch of its desired properties.

use std::collections::BTreeSet;

use serde_json::{Map, Value};
use thiserror::Error;

use super::{COMPONENT, METADATA, component_in, to_json};
use crate::twin::{Object, TwinRef};

const MAX_NAME_CHARS: usize = 64;

/// An invalid digital twin patch.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct InvalidPatch(String);

/// Converts `operations` to a merge patch, which is valid only for this version of the twin.
///
/// # Errors
/// Returns an error for the first operation that is not `add`, `replace` or `remove` on a property, a component or a
/// component's property.
pub fn desired_patch(twin: &TwinRef<'_>, operations: &Value) -> Result<Object, InvalidPatch> {
    let not_an_array =
        || InvalidPatch("the body must be a JSON Patch: an array of operations".to_owned());
    let current = to_json(twin.desired);
    let reported = to_json(twin.reported);
    let mut target = current.clone();
    for (index, operation) in operations
        .as_array()
        .ok_or_else(not_an_array)?
        .iter()
        .enumerate()
    {
        apply(twin, &reported, &mut target, operation)
            .map_err(|problem| InvalidPatch(format!("operation {index}: {problem}")))?;
    }
    let read = |value| {
        serde_json::from_value::<Object>(value).map_err(|error| InvalidPatch(error.to_string()))
    };
    let target = read(target)?;
    let mut patch = read(current)?.difference(target.clone());
    // Copy each path's full value into the patch once, even if several operations use the path.
    let paths = operations.as_array().into_iter().flatten();
    let paths = BTreeSet::from_iter(paths.filter_map(|operation| operation["path"].as_str()));
    for path in paths {
        let path = Vec::from_iter(path.split('/').skip(1));
        patch.restate(&target, &path);
        if let [component, _] = path[..] {
            patch.restate(&target, &[component, COMPONENT.0]);
        }
    }
    Ok(patch)
}

/// Applies one operation. `reported` is a copy of the twin's section that allows fast lookups by name.
fn apply(
    twin: &TwinRef<'_>,
    reported: &Value,
    desired: &mut Value,
    operation: &Value,
) -> Result<(), String> {
    let value = match operation["op"].as_str() {
        Some("add" | "replace") => Some(operation.get("value").ok_or("value is missing")?),
        Some("remove") => None,
        _ => {
            return Err(format!(
                "op must be add, replace or remove, not {:.40}",
                operation["op"].to_string()
            ));
        }
    };
    let path = operation["path"].as_str().unwrap_or_default();
    match Vec::from_iter(path.splitn(4, '/'))[..] {
        ["", name] => set(desired, name, value.map(root_value).transpose()?),
        ["", component, name] => {
            check_name(component)?;
            if desired[component][COMPONENT.0] != COMPONENT.1 {
                let is_property =
                    !desired[component].is_null() || reported.get(component).is_some();
                let can_merge = desired[component].is_null() || desired[component].is_object();
                if !can_merge || is_property && component_in(twin.reported, component).is_none() {
                    return Err(format!(
                        "path {path:.140} is inside the property {component}: replace the whole property"
                    ));
                }
                desired[component][COMPONENT.0] = COMPONENT.1.into();
            }
            set(&mut desired[component], name, value.cloned())
        }
        _ => Err(format!(
            "path must be /property, /component or /component/property, not {path:.140?}"
        )),
    }
}

/// Converts a top-level value to its twin form. An object with `$metadata` becomes a component.
fn root_value(value: &Value) -> Result<Value, String> {
    let Some(fields) = value
        .as_object()
        .filter(|fields| fields.contains_key(METADATA))
    else {
        return Ok(value.clone());
    };
    let mut component = Value::Object(Map::from_iter([(
        COMPONENT.0.to_owned(),
        COMPONENT.1.into(),
    )]));
    for (name, value) in fields.iter().filter(|(name, _)| *name != METADATA) {
        set(&mut component, name, Some(value.clone()))?;
    }
    Ok(component)
}

fn set(object: &mut Value, name: &str, value: Option<Value>) -> Result<(), String> {
    check_name(name)?;
    if let Some(fields) = object.as_object_mut() {
        fields.remove(name);
        fields.extend(
            value
                .filter(|value| !value.is_null())
                .map(|value| (name.to_owned(), value)),
        );
    }
    Ok(())
}

/// Checks the name of a property or component against the rules of DTDL version 2.
fn check_name(name: &str) -> Result<(), String> {
    let is_valid = name.len() <= MAX_NAME_CHARS
        && name.starts_with(|first: char| first.is_ascii_alphabetic())
        && !name.ends_with('_')
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_valid.then_some(()).ok_or_else(|| {
        format!("the name {name:.70?} must have 1 to {MAX_NAME_CHARS} letters, digits and _, begin with a letter and not end in _")
    })
}
