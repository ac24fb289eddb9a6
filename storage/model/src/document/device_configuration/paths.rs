//! Reads and sets values at paths of an object.

use std::collections::BTreeSet;

use crate::digital_twin::COMPONENT;
use crate::twin::{Object, Value};

/// Splits a dot-separated path into its names.
pub(super) fn split(path: &str) -> Vec<String> {
    path.split('.').map(str::to_owned).collect()
}

/// Returns the value at `path`.
pub(super) fn get<'a>(object: &'a Object, path: &[String]) -> Option<&'a Value> {
    let (name, rest) = path.split_first()?;
    match object.0.get(name)? {
        value if rest.is_empty() => Some(value),
        Value::Object(inner) => get(inner, rest),
        _ => None,
    }
}

/// Returns `object` with the values set at their paths, in order.
pub(super) fn with_values<'a>(
    mut object: Object,
    values: impl Iterator<Item = &'a (Vec<String>, Value)>,
) -> Object {
    for (path, value) in values {
        set(&mut object, path, Some(value.clone()));
    }
    without_nulls(object)
}

/// Returns the merge patch that turns `current` into `retained` with `values` set. The patch contains the full value of
/// each changed path, and the marker of each Plug and Play component that changes.
pub(super) fn merge_patch<'a>(
    current: &Object,
    retained: Object,
    values: impl Iterator<Item = &'a (Vec<String>, Value)> + Clone,
) -> Object {
    let target = with_values(retained, values.clone());
    let changes = current.difference(target.clone());
    let mut patch = changes.clone();
    let changed = values.filter(|(path, _)| get(&changes, path).is_some());
    for path in BTreeSet::from_iter(changed.map(|(path, _)| path)) {
        patch.restate(&target, &Vec::from_iter(path.iter().map(String::as_str)));
    }
    for name in changes.0.keys() {
        patch.restate(&target, &[name.as_str(), COMPONENT.0]);
    }
    patch
}

/// Sets or removes the value at `path`. A removal also prunes ancestors that become empty.
pub(super) fn set(object: &mut Object, path: &[String], value: Option<Value>) {
    let Some((name, rest)) = path.split_first() else {
        return;
    };
    let previous = object.0.remove(name);
    let updated = match (previous, value) {
        (_, value) if rest.is_empty() => value,
        (Some(Value::Object(mut inner)), value) => {
            let was_empty = inner.is_empty();
            set(&mut inner, rest, value);
            (was_empty || !inner.is_empty()).then_some(Value::Object(inner))
        }
        (other, None) => other,
        (_, value) => {
            let mut inner = Object::default();
            set(&mut inner, rest, value);
            Some(Value::Object(inner))
        }
    };
    object.0.extend(updated.map(|value| (name.clone(), value)));
}

/// Removes nulls recursively. In configuration content, null means that the property is absent.
fn without_nulls(Object(entries): Object) -> Object {
    let retained = entries.into_iter().filter_map(|(name, value)| match value {
        Value::Null => None,
        Value::Object(inner) => Some((name, Value::Object(without_nulls(inner)))),
        value => Some((name, value)),
    });
    Object(retained.collect())
}
