//! Flattens a message's body into named values.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::Value;

use super::items::{Selector, is_series, items_of};
use crate::body::{self, Decoders, Payload, Unreadable};
use crate::event::Record;
use crate::id::DEVICE_PLACEHOLDER;

/// A value with a longer name is skipped.
pub(super) const MAX_NAME_BYTES: usize = 512;
/// In a longer array, [`Fields::to_columns`] does not name positions.
pub(super) const MAX_LISTED_POSITIONS: usize = 16;
/// The maximum number of fields that [`Fields::to_map`] returns.
const MAX_LISTED_FIELDS: usize = 100;
/// The maximum total length of their names, which can far exceed the size of the body.
const MAX_LISTED_NAME_BYTES: usize = 16 << 10;

/// The scalar values of a message. A value's name is the message's topic or component, followed by its path in the body.
#[derive(Debug, Clone)]
pub struct Fields<'a> {
    pub(super) payload: Payload<'a>,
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
    /// Like `ByMember`, but as `[*]` in a series of readings.
    Collapsed,
}

/// A depth-first traversal of a body.
struct Walk<'w> {
    name: String,
    item_names: ItemNames,
    visit: &'w mut dyn FnMut(&str, &Value),
}

impl<'a> Fields<'a> {
    /// Reads a message, whatever its content type. A body of text that is not JSON becomes a string.
    ///
    /// # Errors
    /// Fails for a body that cannot be decoded, or has too many values or levels.
    pub fn of(record: &'a Record, decoders: &Decoders) -> Result<Self, Unreadable> {
        let payload = Payload::of(record);
        Ok(Self {
            prefix: Cow::Borrowed(payload.topic.or(payload.component).unwrap_or_default()),
            body: body::read(&payload, decoders)?,
            payload,
        })
    }

    /// Puts [`DEVICE_PLACEHOLDER`] in the topic wherever the sender's id is not part of a longer word.
    #[must_use]
    pub fn with_placeholder(mut self) -> Self {
        self.prefix = Cow::Owned(with_placeholder(&self.prefix, self.payload.device));
        self
    }

    pub fn body(&self) -> &Value {
        &self.body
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
        self.list(ItemNames::ByMember)
    }

    /// Like [`Fields::to_map`], but a series of readings is one field, such as `readings[*].t`.
    pub fn to_columns(&self) -> BTreeMap<String, Value> {
        self.list(ItemNames::Collapsed)
    }

    fn list(&self, item_names: ItemNames) -> BTreeMap<String, Value> {
        let mut fields = BTreeMap::new();
        let mut name_bytes = 0;
        self.visit(item_names, &mut |name, value| {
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
                let is_collapsed = self.item_names == ItemNames::Collapsed
                    && (array.len() > MAX_LISTED_POSITIONS || is_series(array));
                for item in items_of(array) {
                    let named = match self.item_names {
                        ItemNames::ByMember | ItemNames::Collapsed => item.name(MAX_NAME_BYTES / 2),
                        ItemNames::ByPosition => None,
                    };
                    // Writing to a String can't fail.
                    let _ = match &named {
                        Some((member, name)) => write!(self.name, "[{member}={name}]"),
                        None if is_collapsed => write!(self.name, "[*]"),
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
