//! Sets values at paths of an object.

use crate::twin::{Object, Value};

/// Sets or removes the value at `path`. A removal also prunes ancestors that become empty.
pub(super) fn set(object: &mut Object, path: &[String], value: Option<Value>) {
    let Some((name, rest)) = path.split_first() else {
        return;
    };
    let was_there = object.0.remove(name);
    let now = match (was_there, value) {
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
    object.0.extend(now.map(|value| (name.clone(), value)));
}

/// Removes nulls recursively. In configuration content, null means that the property is absent.
pub(super) fn without_nulls(Object(entries): Object) -> Object {
    let kept = entries.into_iter().filter_map(|(name, value)| match value {
        Value::Null => None,
        Value::Object(inner) => Some((name, Value::Object(without_nulls(inner)))),
        value => Some((name, value)),
    });
    Object(kept.collect())
}
