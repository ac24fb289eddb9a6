//! Warns of imported tags that differ from stored ones only by case. A merge keeps both, and rules go on reading the old one.

use std::collections::BTreeSet;

use serde_json::Value;

const MAX_WARNINGS: usize = 20;

#[derive(Debug, Default)]
pub(super) struct SimilarTags(BTreeSet<String>);

impl SimilarTags {
    /// Compares a twin's tags with a patch of them, or with its result. `prefix` is the path of both, with a final dot.
    pub(super) fn check(&mut self, prefix: &str, stored: &Value, new: &Value) {
        let (Some(stored), Some(new)) = (stored.as_object(), new.as_object()) else {
            return;
        };
        for (key, value) in new.iter().filter(|(_, value)| !value.is_null()) {
            let is_similar = |other: &&String| {
                other.eq_ignore_ascii_case(key) && new.get(*other) != Some(&Value::Null)
            };
            if let Some(inner) = stored.get(key) {
                self.check(&format!("{prefix}{key:.80}."), inner, value);
            } else if let Some(other) = stored
                .keys()
                .find(is_similar)
                .filter(|_| self.0.len() < MAX_WARNINGS)
            {
                self.0.insert(format!(
                    "the tag {prefix}{key:.80} differs from the existing {prefix}{other:.80} only by case, which keeps its value"
                ));
            }
        }
    }

    pub(super) fn to_vec(&self) -> Vec<String> {
        self.0.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_new_tag_beside_a_remaining_one_is_reported() {
        for (patch, expected) in [
            (json!({"Limit": 4}), 1),
            (json!({"site": {"Floor": 2}}), 1),
            (json!({"limit": 4, "other": 1}), 0),
            (json!({"Limit": 4, "limit": null}), 0),
        ] {
            let mut found = SimilarTags::default();
            found.check("", &json!({"limit": 8, "site": {"floor": 1}}), &patch);
            assert_eq!(found.to_vec().len(), expected, "{patch}");
        }
    }
}
