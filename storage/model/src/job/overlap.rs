//! Conflicts between the twin updates of two jobs.

use serde_json::{Map, Value};

use super::spec::JobAction;
use crate::twin::{ObjectRef, ValueRef};

type Section = Map<String, Value>;

/// Marks an object as a Plug and Play component. It has no meaning without other properties.
const COMPONENT_MARKER: &str = "__t";

/// The values that a job writes to twins. Empty for a job that invokes a direct method.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TwinWrites {
    tags: Section,
    desired: Section,
}

impl TwinWrites {
    pub fn of(action: &JobAction) -> Self {
        let JobAction::UpdateTwin { tags, desired } = action else {
            return Self::default();
        };
        Self {
            tags: parse(tags.as_deref()),
            desired: parse(desired.as_deref()),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.tags.is_empty() && self.desired.is_empty()
    }

    /// Returns whether the two jobs write different values to a path, or one replaces an object that the other writes
    /// into.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        conflict(&self.tags, &other.tags) || self.conflicts_in_desired(other)
    }

    /// Like [`TwinWrites::conflicts_with`], but ignores tags.
    pub fn conflicts_in_desired(&self, other: &Self) -> bool {
        conflict(&self.desired, &other.desired)
    }

    /// Returns whether a twin's desired properties hold a different value at a path that this job writes. File links
    /// are ignored.
    pub fn contradicts(&self, desired: ObjectRef<'_>) -> bool {
        let current = serde_json::json!(ValueRef::Object(desired));
        current
            .as_object()
            .is_some_and(|current| differs(&self.desired, current, is_link))
    }

    /// Removes the paths that conflict with `newer`.
    pub fn remove_conflicts(&mut self, newer: &Self) {
        drop_conflicting(&mut self.tags, &newer.tags);
        drop_conflicting(&mut self.desired, &newer.desired);
    }

    pub fn into_action(self) -> JobAction {
        JobAction::UpdateTwin {
            tags: Some(Value::Object(self.tags).to_string()),
            desired: Some(Value::Object(self.desired).to_string()),
        }
    }
}

fn parse(json: Option<&str>) -> Section {
    let parsed = json.and_then(|json| serde_json::from_str::<Section>(json).ok());
    let mut section = parsed.unwrap_or_default();
    section.retain(|key, _| key != "$version" && key != "$metadata");
    section
}

/// Returns whether the value is a placeholder that the hub replaces with a link.
pub(super) fn is_link(value: &Value) -> bool {
    value
        .as_str()
        .is_some_and(|text| text.starts_with("${file:") && text.ends_with('}'))
}

fn conflict(first: &Section, other: &Section) -> bool {
    differs(first, other, |_| false)
}

/// Returns whether the sections differ at a path that both have, apart from the ignored values of `first`.
fn differs(first: &Section, other: &Section, is_ignored: fn(&Value) -> bool) -> bool {
    first
        .iter()
        .any(|(key, value)| match (value, other.get(key)) {
            (Value::Object(first), Some(Value::Object(other))) => differs(first, other, is_ignored),
            (_, other) => !is_ignored(value) && other.is_some_and(|other| other != value),
        })
}

fn drop_conflicting(older: &mut Section, newer: &Section) {
    older.retain(|key, value| match (value, newer.get(key)) {
        (Value::Object(older), Some(Value::Object(newer))) => {
            drop_conflicting(older, newer);
            older.keys().any(|key| key != COMPONENT_MARKER)
        }
        (value, newer) => newer.is_none_or(|newer| *newer == *value),
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn writes(desired: &Value) -> TwinWrites {
        TwinWrites::of(&JobAction::UpdateTwin {
            tags: None,
            desired: Some(desired.to_string()),
        })
    }

    #[test]
    fn an_older_job_keeps_only_the_paths_that_do_not_conflict() {
        let newer = writes(&json!({"a": {"__t": "c", "x": 2}, "b": null, "$version": 2}));
        for (older, kept) in [
            (json!({"a": {"x": 1, "y": 1}}), json!({"a": {"y": 1}})),
            (json!({"a": {"__t": "c", "x": 1}}), json!({})),
            (json!({"a": null, "b": {"x": 1}, "c": 1}), json!({"c": 1})),
            (
                json!({"a": {"x": 2}, "$version": 1}),
                json!({"a": {"x": 2}}),
            ),
        ] {
            let mut older = writes(&older);
            assert_eq!(older.conflicts_with(&newer), older != writes(&kept));
            older.remove_conflicts(&newer);
            assert_eq!(older, writes(&kept));
        }
    }
}
