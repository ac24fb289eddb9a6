//! Flattens a message's body into named values.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::Value;

use super::items::{Selector, items_of};
use super::number::replace_non_finite;
use crate::event::{Event, SystemProperty};
use crate::plain::TOPIC_PROPERTY;

/// Stands for the sender's id in the name of a field, in alarm rules and in the fleet's table.
pub const DEVICE_PLACEHOLDER: &str = "{deviceId}";
/// A body with more values is ignored.
const MAX_VALUES: usize = 8192;
/// A body with deeper nesting is ignored.
const MAX_DEPTH: usize = 32;
/// A value with a longer name is skipped.
pub(super) const MAX_NAME_BYTES: usize = 512;
/// The maximum number of fields that [`Fields::to_map`] returns.
const MAX_LISTED_FIELDS: usize = 100;
/// The maximum total length of their names, which can far exceed the size of the body.
const MAX_LISTED_NAME_BYTES: usize = 16 << 10;

/// The scalar values of a message. A value's name is the message's topic or component, followed by its path in the body.
#[derive(Debug, Clone)]
pub struct Fields<'a> {
    prefix: Cow<'a, str>,
    body: Value,
}

/// How the items of arrays appear in names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ItemNames {
    /// As `[n=temp]` if a member names the item, and otherwise by position.
    ByMember,
    /// As `[0]`.
    ByPosition,
}

/// A depth-first traversal of a body.
struct Walk<'w> {
    name: String,
    item_names: ItemNames,
    visit: &'w mut dyn FnMut(&str, &Value),
}

impl<'a> Fields<'a> {
    /// Reads a message, whatever its content type. A body of text that is not JSON becomes a string. Returns `None` for
    /// binary data, and for JSON that has too many values or levels.
    pub fn of(event: &'a Event) -> Option<Self> {
        Some(Self {
            prefix: Cow::Borrowed(prefix(event).unwrap_or_default()),
            body: parse(&event.body)?,
        })
    }

    /// Like [`Fields::of`], but reads a bare `nan`, `inf` or `Infinity` as null.
    pub fn with_non_finite(event: &'a Event) -> Option<Self> {
        let mut fields = Self::of(event)?;
        if fields.body.is_string()
            && let Some(body) = parse(&replace_non_finite(&event.body))
            && !body.is_string()
        {
            fields.body = body;
        }
        Some(fields)
    }

    /// Returns the name that a field has for one device.
    pub fn name_for<'n>(name: &'n str, device: &str) -> Cow<'n, str> {
        if name.contains('{') && name.contains(DEVICE_PLACEHOLDER) {
            Cow::Owned(name.replace(DEVICE_PLACEHOLDER, device))
        } else {
            Cow::Borrowed(name)
        }
    }

    /// Puts [`DEVICE_PLACEHOLDER`] in the topic wherever the sender's id is not part of a longer word.
    #[must_use]
    pub fn with_placeholder(mut self, device: &str) -> Self {
        self.prefix = Cow::Owned(with_placeholder(&self.prefix, device));
        self
    }

    pub fn body(&self) -> &Value {
        &self.body
    }

    pub fn into_owned(self) -> Fields<'static> {
        Fields {
            prefix: Cow::Owned(self.prefix.into_owned()),
            body: self.body,
        }
    }

    /// Returns the values with this name, in the order of their arrays. `[0]` in a name selects an item by position,
    /// `[n=temp]` the items whose member `n` is `temp`, and `[*]` all items.
    pub fn select(&self, name: &str) -> Vec<&Value> {
        let mut found = Vec::new();
        self.select_items(name, &mut |_, value| found.push(value));
        found
    }

    /// Passes each value of [`Fields::select`] to `found`, with its index in each array on its path.
    pub(crate) fn select_items<'v>(
        &'v self,
        name: &str,
        found: &mut dyn FnMut(&[usize], &'v Value),
    ) {
        if let Some(path) = name.strip_prefix(&*self.prefix) {
            select(
                &self.body,
                path,
                self.prefix.is_empty(),
                &mut Vec::new(),
                found,
            );
        }
    }

    /// Returns the last value of [`Fields::select`], which is the newest of buffered readings.
    pub fn last(&self, name: &str) -> Option<&Value> {
        let mut last = None;
        self.select_items(name, &mut |_, value| last = Some(value));
        last
    }

    /// Returns the last value of each of the first 100 names. Items are named by a member where possible.
    pub fn to_map(&self) -> BTreeMap<String, Value> {
        let mut fields = BTreeMap::new();
        let mut name_bytes = 0;
        self.visit(ItemNames::ByMember, &mut |name, value| {
            if let Some(earlier) = fields.get_mut(name) {
                *earlier = value.clone();
            } else if fields.len() < MAX_LISTED_FIELDS && name_bytes < MAX_LISTED_NAME_BYTES {
                name_bytes += name.len();
                fields.insert(name.to_owned(), value.clone());
            }
        });
        fields
    }

    /// Returns `false` for a bare value that neither a topic nor a component names.
    pub(super) fn has_names(&self) -> bool {
        !self.prefix.is_empty() || self.body.is_array() || self.body.is_object()
    }

    /// Calls `visit` with each name and value.
    pub(super) fn visit(&self, item_names: ItemNames, visit: &mut dyn FnMut(&str, &Value)) {
        if self.has_names() {
            let mut walk = Walk {
                name: String::from(&*self.prefix),
                item_names,
                visit,
            };
            walk.descend(&self.body, None);
        }
    }
}

pub(super) fn with_placeholder(topic: &str, device: &str) -> String {
    let mut replaced = topic.to_owned();
    for (start, _) in topic.rmatch_indices(device) {
        let end = start + device.len();
        if !topic[..start].ends_with(char::is_alphanumeric)
            && !topic[end..].starts_with(char::is_alphanumeric)
        {
            replaced.replace_range(start..end, DEVICE_PLACEHOLDER);
        }
    }
    replaced
}

fn parse(body: &[u8]) -> Option<Value> {
    let text = std::str::from_utf8(body).ok()?;
    // Devices written in C often send the string's terminator.
    let text = text.trim_start_matches('\u{feff}').trim_end_matches('\0');
    match serde_json::from_str::<Value>(text) {
        Ok(body) => (count_values(&body, MAX_DEPTH)? <= MAX_VALUES).then_some(body),
        Err(_) if text.contains(|c: char| c.is_control() && !c.is_whitespace()) => None,
        Err(_) => Some(Value::from(text.trim_ascii())),
    }
}

/// Returns the number of scalars, or `None` if one is nested more than `depth` levels deep.
fn count_values(value: &Value, depth: usize) -> Option<usize> {
    let count = |child: &Value| count_values(child, depth.checked_sub(1)?);
    match value {
        Value::Array(items) => items.iter().map(count).sum(),
        Value::Object(fields) => fields.values().map(count).sum(),
        _ => Some(1),
    }
}

/// Returns the topic of a plain MQTT message, or the Plug and Play component of any other.
fn prefix(event: &Event) -> Option<&str> {
    if event
        .system_property(SystemProperty::MqttDelivery)
        .is_none()
    {
        return event.system_property(SystemProperty::Subject);
    }
    let (_, topic) = event
        .properties
        .iter()
        .find(|(name, _)| name == TOPIC_PROPERTY)?;
    topic.as_deref()
}

/// Passes the scalars at `path` below `value` to `found`. `is_start` tells that nothing precedes `path` in the name, so
/// that a key needs no dot. Keys may contain dots and brackets, so they are compared with the path, which is not split.
fn select<'v>(
    value: &'v Value,
    path: &str,
    is_start: bool,
    indexes: &mut Vec<usize>,
    found: &mut dyn FnMut(&[usize], &'v Value),
) {
    match value {
        Value::Array(array) => {
            let Some(selector) = Selector::parse(path) else {
                return;
            };
            for item in items_of(array) {
                if let Some(rest) = selector.apply(item) {
                    indexes.push(item.index);
                    select(item.value, rest, false, indexes, found);
                    indexes.pop();
                }
            }
        }
        Value::Object(members) => {
            let Some(path) = path.strip_prefix(if is_start { "" } else { "." }) else {
                return;
            };
            for (key, child) in members {
                if let Some(rest) = path.strip_prefix(key.as_str()) {
                    select(child, rest, is_start && key.is_empty(), indexes, found);
                }
            }
        }
        _ if path.is_empty() => found(indexes, value),
        _ => {}
    }
}

impl Walk<'_> {
    /// Visits the scalars in `value`, except for its member `skipped`.
    fn descend(&mut self, value: &Value, skipped: Option<&str>) {
        let length = self.name.len();
        if length > MAX_NAME_BYTES {
            return;
        }
        match value {
            Value::Array(array) => {
                for item in items_of(array) {
                    let named = match self.item_names {
                        ItemNames::ByMember => item.name(MAX_NAME_BYTES / 2),
                        ItemNames::ByPosition => None,
                    };
                    // Writing to a String can't fail.
                    let _ = match &named {
                        Some((member, name)) => write!(self.name, "[{member}={name}]"),
                        None => write!(self.name, "[{}]", item.index),
                    };
                    self.descend(item.value, named.map(|(member, _)| member));
                    self.name.truncate(length);
                }
            }
            Value::Object(members) => {
                // Arrays come last, so that a long one does not use up the caller's limit on fields.
                let others = members.iter().filter(|(_, child)| !child.is_array());
                let arrays = members.iter().filter(|(_, child)| child.is_array());
                for (key, child) in others.chain(arrays) {
                    if skipped == Some(key.as_str()) {
                        continue;
                    }
                    if length > 0 {
                        self.name.push('.');
                    }
                    self.name.push_str(key);
                    self.descend(child, None);
                    self.name.truncate(length);
                }
            }
            _ => (self.visit)(&self.name, value),
        }
    }
}
