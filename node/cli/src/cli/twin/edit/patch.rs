//! Computes a JSON merge patch (RFC 7386), and its conflicts with concurrent changes.

use serde_json::{Map, Value};

/// Returns the patch that turns `before` into `after`, or `None` if they are equal.
pub(super) fn between(before: &Value, after: &Value) -> Option<Value> {
    let (Value::Object(old), Value::Object(new)) = (before, after) else {
        return (before != after).then(|| after.clone());
    };
    let changes = old.keys().chain(new.keys()).filter_map(|name| {
        let change = between(&before[name], &after[name])?;
        Some((name.clone(), change))
    });
    let changes = Map::from_iter(changes);
    (!changes.is_empty()).then_some(Value::Object(changes))
}

/// Returns the dotted path of a value that `patch` would overwrite, and that has changed from `original` to `current`.
pub(super) fn first_conflict(patch: &Value, original: &Value, current: &Value) -> Option<String> {
    patch.as_object()?.iter().find_map(|(name, change)| {
        let (old, now) = (&original[name], &current[name]);
        if change.is_object() && now.is_object() {
            first_conflict(change, old, now).map(|path| format!("{name}.{path}"))
        } else {
            (now != old && now != change).then(|| name.clone())
        }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_patch_has_only_the_differences() {
        let before = json!({"a": {"b": 1, "c": 2}, "d": [1], "e": 3, "f": {"g": 1}, "same": {}});
        let after = json!({"a": {"b": 1}, "d": [1, 2], "e": {"x": 1}, "new": {}, "same": {}});
        let patch = json!({"a": {"c": null}, "d": [1, 2], "e": {"x": 1}, "f": null, "new": {}});
        assert_eq!(between(&before, &after), Some(patch));
        assert_eq!(between(&before, &before), None);
    }

    #[test]
    fn only_another_change_of_the_same_value_is_a_conflict() {
        let original = json!({"a": {"b": 1, "c": 1}});
        for (patch, current, conflict) in [
            (json!({"a": {"b": 2}}), json!({"a": {"b": 1, "c": 9}}), None),
            (json!({"a": {"b": 2}}), json!({"a": {"b": 2}}), None),
            (json!({"a": {"b": 2}}), json!({"a": {"b": 3}}), Some("a.b")),
            (json!({"a": {"b": 2}}), json!({}), Some("a")),
            (
                json!({"a": null}),
                json!({"a": {"b": 1, "c": 9}}),
                Some("a"),
            ),
        ] {
            let found = first_conflict(&patch, &original, &current);
            assert_eq!(found.as_deref(), conflict, "{patch} {current}");
        }
    }
}
