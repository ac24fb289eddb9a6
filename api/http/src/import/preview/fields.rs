//! Compares two states of an identity, field by field. Keys and password hashes are compared but never shown.

use roost_model::plain::Login;
use roost_model::{Authentication, IdentityRecord, Status, SymmetricKeys, Twin};
use serde_json::{Map, Value};

use super::stored::State;
use crate::dto::{FieldChange, FieldEffect};

/// The limit on the size of one line's listed fields. Further fields are only counted.
const MAX_LISTED_BYTES: usize = 128 << 10;
/// The size of a listed field without its path and values.
const FIELD_BYTES: usize = 48;
const MAX_VALUE_CHARS: usize = 200;

/// The fields that a line would change.
#[derive(Debug, Default)]
pub(super) struct FieldChanges {
    pub(super) listed: Vec<FieldChange>,
    pub(super) unlisted: u64,
    bytes: usize,
}

impl FieldChanges {
    /// `before` is `None` for a new identity. Its keys count as generated unless the line `has_credentials`.
    pub(super) fn between(before: Option<&State>, after: &State, has_credentials: bool) -> Self {
        let mut changes = Self::default();
        let record = before.map(|state| &state.record);
        let old = record.map(public_fields).unwrap_or_default();
        for (at, (field, new)) in public_fields(&after.record).into_iter().enumerate() {
            let is_default =
                new == Value::Bool(false) || (field == "status" && new == Status::Enabled.name());
            if before.is_some() || !is_default {
                changes.compare(field, old.get(at).map(|(_, old)| old), Some(&new));
            }
        }
        changes.compare_keys(record.and_then(keys), keys(&after.record), has_credentials);
        let login = before.and_then(|state| state.login.as_ref());
        changes.compare_logins(login, after.login.as_ref());
        let twin = before.map(|state| state.twin.clone()).unwrap_or_default();
        if twin != after.twin {
            for ((path, old), (_, new)) in sections(&twin).into_iter().zip(sections(&after.twin)) {
                changes.compare_objects(path, old.as_object(), new.as_object());
            }
        }
        changes
    }

    fn compare_keys(
        &mut self,
        old: Option<&SymmetricKeys>,
        new: Option<&SymmetricKeys>,
        has_credentials: bool,
    ) {
        if old != new && !has_credentials {
            return self.push(
                "authentication.symmetricKey",
                FieldEffect::Generated,
                None,
                None,
            );
        }
        self.compare_secret(
            "authentication.symmetricKey.primaryKey",
            old.map(|keys| &keys.primary),
            new.map(|keys| &keys.primary),
        );
        self.compare_secret(
            "authentication.symmetricKey.secondaryKey",
            old.map(|keys| &keys.secondary),
            new.map(|keys| &keys.secondary),
        );
    }

    fn compare_logins(&mut self, old: Option<&Login>, new: Option<&Login>) {
        let profile = |login: Option<&Login>| Value::from(login.and_then(|it| it.profile.clone()));
        self.compare("mqtt.profile", Some(&profile(old)), Some(&profile(new)));
        self.compare_secret(
            "mqtt.primaryPasswordHash",
            old.and_then(|login| login.primary.as_ref()),
            new.and_then(|login| login.primary.as_ref()),
        );
        self.compare_secret(
            "mqtt.secondaryPasswordHash",
            old.and_then(|login| login.secondary.as_ref()),
            new.and_then(|login| login.secondary.as_ref()),
        );
    }

    fn compare_secret<T: PartialEq>(&mut self, field: &str, old: Option<&T>, new: Option<&T>) {
        if let Some(effect) = effect(old, new) {
            self.push(field, effect, None, None);
        }
    }

    /// Lists the leaves in which two values differ. Null counts as absent.
    fn compare(&mut self, path: &str, old: Option<&Value>, new: Option<&Value>) {
        let [old, new] = [old, new].map(|value| value.filter(|value| !value.is_null()));
        let Some(effect) = effect(old, new) else {
            return;
        };
        let mut values = [old, new].into_iter().flatten();
        let are_objects = values.clone().all(Value::is_object);
        if are_objects && values.any(|value| value.as_object().is_some_and(|it| !it.is_empty())) {
            let [old, new] = [old, new].map(|value| value.and_then(Value::as_object));
            self.compare_objects(path, old, new);
        } else {
            self.push(path, effect, old, new);
        }
    }

    fn compare_objects(
        &mut self,
        path: &str,
        old: Option<&Map<String, Value>>,
        new: Option<&Map<String, Value>>,
    ) {
        for (name, value) in old.into_iter().flatten() {
            let after = new.and_then(|new| new.get(name));
            self.compare(&format!("{path}.{name}"), Some(value), after);
        }
        for (name, value) in new.into_iter().flatten() {
            if !old.is_some_and(|old| old.contains_key(name)) {
                self.compare(&format!("{path}.{name}"), None, Some(value));
            }
        }
    }

    fn push(&mut self, field: &str, effect: FieldEffect, old: Option<&Value>, new: Option<&Value>) {
        if self.bytes >= MAX_LISTED_BYTES {
            self.unlisted += 1;
            return;
        }
        let [old, new] = [old, new].map(|value| value.map(shortened));
        let values = old.iter().chain(&new).map(|value| value.to_string().len());
        self.bytes += FIELD_BYTES + field.len() + values.sum::<usize>();
        self.listed.push(FieldChange {
            field: field.to_owned(),
            effect,
            old,
            new,
        });
    }
}

fn effect<T: PartialEq>(old: Option<&T>, new: Option<&T>) -> Option<FieldEffect> {
    match (old, new) {
        _ if old == new => None,
        (None, _) => Some(FieldEffect::Added),
        (_, None) => Some(FieldEffect::Removed),
        _ => Some(FieldEffect::Changed),
    }
}

/// Returns the fields of a record that may be shown, always in the same order.
fn public_fields(record: &IdentityRecord) -> Vec<(&'static str, Value)> {
    let (primary, secondary) = match &record.authentication {
        Authentication::SelfSigned(both) => (both.primary.clone(), both.secondary.clone()),
        _ => (None, None),
    };
    vec![
        ("status", record.status.name().into()),
        ("statusReason", record.status_reason.clone().into()),
        ("capabilities.iotEdge", record.iot_edge.into()),
        ("parent", record.parent_scopes.first().cloned().into()),
        ("managedBy", record.managed_by.clone().into()),
        (
            "authentication.type",
            record.authentication.type_name().into(),
        ),
        (
            "authentication.x509Thumbprint.primaryThumbprint",
            primary.into(),
        ),
        (
            "authentication.x509Thumbprint.secondaryThumbprint",
            secondary.into(),
        ),
    ]
}

fn keys(record: &IdentityRecord) -> Option<&SymmetricKeys> {
    match &record.authentication {
        Authentication::Sas(keys) => Some(keys),
        _ => None,
    }
}

fn sections(twin: &Twin) -> [(&'static str, Value); 3] {
    let twin = twin.view();
    let sections = [
        ("tags", twin.tags),
        ("properties.desired", twin.desired),
        ("properties.reported", twin.reported),
    ];
    sections.map(|(path, section)| (path, serde_json::to_value(section).unwrap_or_default()))
}

fn shortened(value: &Value) -> Value {
    let text = value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned);
    if text.chars().count() <= MAX_VALUE_CHARS {
        return value.clone();
    }
    format!("{text:.MAX_VALUE_CHARS$}…").into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn compare(old: &Value, new: &Value) -> FieldChanges {
        let mut changes = FieldChanges::default();
        changes.compare("tags", Some(old), Some(new));
        changes
    }

    #[test]
    fn nested_values_are_compared_leaf_by_leaf() {
        let old = json!({"a": {"x": 1, "y": 2}, "b": {"x": 1}, "c": {}, "d": 1, "same": [1]});
        let new = json!({"a": {"x": 3}, "d": {"x": 1}, "same": [1], "z": {"x": true}});
        let expected = json!([
            {"field": "tags.a.x", "effect": "changed", "old": 1, "new": 3},
            {"field": "tags.a.y", "effect": "removed", "old": 2},
            {"field": "tags.b.x", "effect": "removed", "old": 1},
            {"field": "tags.c", "effect": "removed", "old": {}},
            {"field": "tags.d", "effect": "changed", "old": 1, "new": {"x": 1}},
            {"field": "tags.z.x", "effect": "added", "new": true},
        ]);
        assert_eq!(json!(compare(&old, &new).listed), expected);
    }

    #[test]
    fn fields_beyond_the_size_limit_are_counted() {
        let long = || Value::from("x".repeat(1000));
        let tags = Map::from_iter((0..1000).map(|number| (number.to_string(), long())));
        let changes = compare(&tags.into(), &json!({}));
        assert_eq!(changes.listed.len() as u64 + changes.unlisted, 1000);
        assert!(changes.unlisted > 0);
        let shown = changes.listed[0].old.as_ref().unwrap().as_str().unwrap();
        assert_eq!(shown.chars().count(), MAX_VALUE_CHARS + 1);
    }
}
