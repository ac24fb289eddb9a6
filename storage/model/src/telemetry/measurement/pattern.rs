//! Matches the topics and paths of sources, which may have placeholders.

use serde_json::Value;

use super::SENSOR_PLACEHOLDER;
use crate::id::with_device;
use crate::plain::check_filter;
use crate::telemetry::items::{Selector, items_of};

/// Selects all items of an array, and makes each position a sensor.
pub(super) const EACH_POSITION: &str = "[{sensor}]";

/// A value in a body, and the way to it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place<'p, 'v> {
    pub(super) value: &'v Value,
    pub(super) step: Step<'v>,
    parent: Option<&'p Place<'p, 'v>>,
}

/// How a path has come from a value's parent to the value.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step<'v> {
    Body,
    Key(&'v str),
    /// A key of which `{sensor}` has matched this part.
    Capture(&'v str),
    Item,
    /// An item that [`EACH_POSITION`] has selected.
    Position(usize),
}

impl<'p, 'v> Place<'p, 'v> {
    pub(super) fn of_body(value: &'v Value) -> Self {
        Self {
            value,
            step: Step::Body,
            parent: None,
        }
    }

    pub(super) fn child(&'p self, step: Step<'v>, value: &'v Value) -> Self {
        Self {
            value,
            step,
            parent: Some(self),
        }
    }

    /// Returns this place and those around it, the innermost first.
    pub(super) fn outwards(&self) -> impl Iterator<Item = &Place<'p, 'v>> {
        std::iter::successors(Some(self), |place| place.parent)
    }

    /// Returns whether the paths in `sensor` and `time` can begin here.
    pub(super) fn is_scope(&self) -> bool {
        !matches!(self.step, Step::Key(_))
    }

    pub(super) fn is_nested(&self) -> bool {
        self.value.is_array() || self.value.is_object()
    }

    /// Returns the string, number or boolean at `path` in the innermost scope that has one.
    pub(super) fn look_up(&self, path: &str) -> Option<&'v Value> {
        let mut scopes = self
            .outwards()
            .filter(|it| it.is_scope() && !path.is_empty());
        scopes.find_map(|scope| {
            let mut found = None;
            select(&Place::of_body(scope.value), path, &mut |it| {
                if !it.is_nested() {
                    found = Some(it.value);
                }
            });
            found.filter(|value| !value.is_null())
        })
    }
}

pub(super) fn check_topic(filter: &str) -> Result<(), String> {
    if filter
        .split('/')
        .any(|level| level.matches(SENSOR_PLACEHOLDER).count() > 1)
    {
        return Err(format!(
            "a level of topic has {SENSOR_PLACEHOLDER} at most once"
        ));
    }
    check_filter(filter)
}

pub(super) fn check_path(path: &str) -> Result<(), String> {
    let path = path.replace(EACH_POSITION, "[*]");
    for (start, _) in path.match_indices(SENSOR_PLACEHOLDER) {
        let before = &path[..start];
        if before.rfind('[') > before.rfind(']') {
            return Err(format!(
                "path has {SENSOR_PLACEHOLDER} in brackets only by itself: write [*], and name the member in sensor"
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

fn last_key(path: &str) -> &str {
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
        let own = with_device(level, device);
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

/// Passes the values at `path` below `place` to `found`, in the order of their arrays. As in the name of a field, keys may
/// contain dots and brackets. An array or object is found only by its key.
pub(super) fn select<'v>(place: &Place<'_, 'v>, path: &str, found: &mut dyn FnMut(&Place<'_, 'v>)) {
    match place.value {
        _ if path.is_empty() && matches!(place.step, Step::Key(_)) => found(place),
        Value::Array(array) => {
            if let Some(rest) = path.strip_prefix(EACH_POSITION).and_then(after_step) {
                for (index, item) in array.iter().enumerate() {
                    select(&place.child(Step::Position(index), item), rest, found);
                }
            } else if let Some(selector) = Selector::parse(path) {
                for item in items_of(array) {
                    if let Some(rest) = selector.apply(item).and_then(after_step) {
                        select(&place.child(Step::Item, item.value), rest, found);
                    }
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
                    select(&place.child(Step::Key(key), child), rest, found);
                } else if let Some((before, (after, rest))) = pattern
                    && let (Some(name), Some(rest)) =
                        (capture(key, before, after), after_step(rest))
                {
                    select(&place.child(Step::Capture(name), child), rest, found);
                }
            }
        }
        _ if path.is_empty() => found(place),
        _ => {}
    }
}

/// Returns the path after a key or a selector without its dot, or `None` if `rest` continues that key.
fn after_step(rest: &str) -> Option<&str> {
    rest.strip_prefix('.')
        .or((rest.is_empty() || rest.starts_with('[')).then_some(rest))
}
