//! Matches the topics and paths of sources, which may have placeholders.

use serde_json::Value;

use super::SENSOR_PLACEHOLDER;
use crate::telemetry::Fields;
use crate::telemetry::items::{Selector, items_of};

/// What surrounds a selected value.
#[derive(Debug, Default)]
pub(super) struct Context<'v> {
    /// The parts of the topic and the keys that `{sensor}` has matched, outermost first.
    pub(super) captures: Vec<&'v str>,
    /// The array items on the path, outermost first.
    pub(super) items: Vec<&'v Value>,
}

pub(super) fn check_topic(filter: &str) -> Result<(), String> {
    let mut levels = filter.split('/').peekable();
    while let Some(level) = levels.next() {
        let is_wildcard = level == "+" || level == "#" && levels.peek().is_none();
        if level.contains(['+', '#']) && !is_wildcard {
            return Err("in topic, + must be a whole level, and # the last one".to_owned());
        }
        if level.matches(SENSOR_PLACEHOLDER).count() > 1 {
            return Err(format!(
                "a level of topic has {SENSOR_PLACEHOLDER} at most once"
            ));
        }
    }
    Ok(())
}

pub(super) fn check_path(path: &str) -> Result<(), String> {
    for (start, _) in path.match_indices(SENSOR_PLACEHOLDER) {
        let before = &path[..start];
        if before.rfind('[') > before.rfind(']') {
            return Err(format!(
                "path cannot have {SENSOR_PLACEHOLDER} in brackets: write [*], and name the member in sensor"
            ));
        }
        if last_key(before).contains(SENSOR_PLACEHOLDER) {
            return Err(format!(
                "a key of path has {SENSOR_PLACEHOLDER} at most once"
            ));
        }
    }
    if path.rfind('[') > path.rfind(']') {
        return Err("path has a [ without a ]".to_owned());
    }
    Ok(())
}

pub(super) fn last_key(path: &str) -> &str {
    path.rsplit(['.', ']']).next().unwrap_or_default()
}

/// Returns the levels of a matching topic that `+` and `#` match after the filter's last placeholder. An empty filter
/// counts as `#`.
pub(super) fn wildcard_levels<'t>(filter: &str, topic: &'t str) -> impl Iterator<Item = &'t str> {
    let start = filter
        .rfind('}')
        .map_or(0, |end| filter[..end].split('/').count());
    let rest = if filter.is_empty() || filter.ends_with('#') {
        "#"
    } else {
        ""
    };
    let levels = filter
        .split('/')
        .filter(|_| !filter.is_empty())
        .chain(std::iter::repeat(rest));
    let pairs = topic.split('/').zip(levels).skip(start);
    pairs.filter_map(|(name, level)| matches!(level, "+" | "#").then_some(name))
}

/// Returns the captures if a filter matches a topic. At the filter's end, `{sensor}` matches all remaining levels.
pub(super) fn match_topic<'t>(filter: &str, topic: &'t str, device: &str) -> Option<Vec<&'t str>> {
    let count = if filter.ends_with(SENSOR_PLACEHOLDER) {
        filter.split('/').count()
    } else {
        usize::MAX
    };
    let mut names = topic.splitn(count, '/');
    let mut captures = Vec::new();
    for level in filter.split('/') {
        if level == "#" {
            return Some(captures);
        }
        let name = names.next()?;
        // An id may contain + or #, so it is inserted only after the wildcards are handled.
        let own = Fields::name_for(level, device);
        match own.split_once(SENSOR_PLACEHOLDER) {
            Some((before, after)) => captures.push(capture(name, before, after)?),
            None if level == "+" || own == name => {}
            None => return None,
        }
    }
    names.next().is_none().then_some(captures)
}

fn capture<'t>(text: &'t str, before: &str, after: &str) -> Option<&'t str> {
    text.strip_prefix(before)?
        .strip_suffix(after)
        .filter(|it| !it.is_empty())
}

/// Passes the values at `path` to `found`, in the order of their arrays. As in [`Fields`], keys
/// may contain dots and brackets. Only scalars are found.
pub(super) fn select<'v>(
    value: &'v Value,
    path: &str,
    context: &mut Context<'v>,
    found: &mut dyn FnMut(&Context<'v>, &'v Value),
) {
    match value {
        Value::Array(array) => {
            let Some(selector) = Selector::parse(path) else {
                return;
            };
            for item in items_of(array) {
                if let Some(rest) = selector.apply(item).and_then(after_step) {
                    context.items.push(item.value);
                    select(item.value, rest, context, found);
                    context.items.pop();
                }
            }
        }
        Value::Object(members) => {
            // A search for one byte is much faster, and most paths have no placeholder.
            let split = path
                .contains('{')
                .then(|| path.split_once(SENSOR_PLACEHOLDER));
            let pattern = split.flatten().map(|(before, after)| {
                (
                    before,
                    after.split_at(after.find(['.', '[']).unwrap_or(after.len())),
                )
            });
            for (key, child) in members.iter().filter(|_| !path.is_empty()) {
                if let Some(rest) = path.strip_prefix(key.as_str()).and_then(after_step) {
                    select(child, rest, context, found);
                } else if let Some((before, (after, rest))) = pattern
                    && let (Some(name), Some(rest)) =
                        (capture(key, before, after), after_step(rest))
                {
                    context.captures.push(name);
                    select(child, rest, context, found);
                    context.captures.pop();
                }
            }
        }
        _ if path.is_empty() => found(context, value),
        _ => {}
    }
}

/// Returns the path after a key or a selector without its dot, or `None` if `rest` continues that key.
fn after_step(rest: &str) -> Option<&str> {
    rest.strip_prefix('.')
        .or((rest.is_empty() || rest.starts_with('[')).then_some(rest))
}
