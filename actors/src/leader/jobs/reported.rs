//! Describes what a failed target has reported, for the error in its record.

use roost_model::Timestamp;
use roost_model::query::Lookup;
use roost_model::twin::{Entry, ObjectRef, ValueRef};

/// A value is cut to this many characters.
const MAX_VALUE_CHARS: usize = 120;
/// The list of values is cut to this many characters.
const MAX_LIST_CHARS: usize = 200;

/// Returns text such as `reported fw.state = "failed", fw.error = "no space"`, or `None` if there are no such values.
///
/// It lists the reported properties among `lookups`, and then their siblings that were written at or after `since`,
/// because devices usually report the cause of a failure beside their state.
pub(super) fn describe(
    reported: ObjectRef<'_>,
    lookups: &[Lookup],
    since: Timestamp,
) -> Option<String> {
    let mut listed: Vec<String> = Vec::new();
    let mut text = String::new();
    for wants_siblings in [false, true] {
        for lookup in lookups {
            let Lookup::Reported(path) = lookup else {
                continue;
            };
            let Some((name, parents)) = path.split_last() else {
                continue;
            };
            let parent = reported.lookup(parents.iter().map(String::as_str));
            let Some(ValueRef::Object(parent)) = parent else {
                continue;
            };
            let is_wanted = |entry: &Entry<'_>| {
                entry.key == name.as_str() || wants_siblings && is_recent_value(entry, since)
            };
            let prefix = String::from_iter(parents.iter().map(|key| format!("{key}.")));
            for entry in parent.iter().filter(is_wanted) {
                let path = format!("{prefix}{}", entry.key);
                if listed.contains(&path) || text.chars().count() > MAX_LIST_CHARS {
                    continue;
                }
                let value = serde_json::to_string(&entry.value).unwrap_or_default();
                let separator = if listed.is_empty() { "" } else { ", " };
                text += &format!("{separator}{path} = {}", cut(&value, MAX_VALUE_CHARS));
                listed.push(path);
            }
        }
    }
    (!listed.is_empty()).then(|| format!("reported {}", cut(&text, MAX_LIST_CHARS)))
}

fn is_recent_value(entry: &Entry<'_>, since: Timestamp) -> bool {
    !matches!(entry.value, ValueRef::Object(_))
        && entry.stamp.is_some_and(|stamp| stamp.at >= since)
}

fn cut(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
