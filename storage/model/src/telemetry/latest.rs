//! The newest value of each field.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::ops::ControlFlow;

use bincode::{Decode, Encode};
use serde_json::Value;

use super::fields::{Fields, ItemNames};
use crate::body::Decoders;
use crate::codec::Transient;
use crate::event::Record;
use crate::excerpt::abbreviate;
use crate::time::Timestamp;

const MAX_MESSAGES: u32 = 100;
const MAX_FIELDS: usize = 256;
/// Once [`MAX_FIELDS`] is reached, a message with more fields than this gives some of them up to older messages.
const GUARANTEED_FIELDS: usize = 32;
/// Names beyond this number are not considered.
const MAX_SEEN_NAMES: usize = 100_000;
/// Longer strings are shortened, and end in an ellipsis.
const MAX_STRING_BYTES: usize = 1024;

/// The newest value of each field among a sender's last 100 messages.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct LatestValues {
    /// The time and the JSON text of each field.
    fields: BTreeMap<String, (Timestamp, String)>,
    messages: u32,
    /// The number of messages whose body was ignored.
    pub ignored: u64,
    /// Whether fields may be missing because a limit was reached.
    pub is_truncated: bool,
    origins: Transient<Origins>,
}

/// Which message each field came from.
#[derive(Debug, Clone, Default)]
struct Origins {
    /// The number of the newest message with each name, by the name's hash. It includes the names that found no room, so
    /// that an older value is never taken for the latest.
    newest: BTreeMap<u64, u32>,
    /// The names that each completed message has contributed, the most important first.
    names: Vec<Vec<String>>,
}

impl LatestValues {
    /// Adds a message; call this from newest to oldest. Returns `Break` when the message limit is reached.
    pub fn add(
        &mut self,
        time: Timestamp,
        record: &Record,
        decoders: &Decoders,
    ) -> ControlFlow<()> {
        match Fields::of(record, decoders) {
            Ok(fields) if fields.has_names() => self.add_fields(time, &fields),
            _ => self.ignored += 1,
        }
        self.messages += 1;
        if self.needs_more() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    }

    /// Returns whether older messages would still be added.
    pub fn needs_more(&self) -> bool {
        self.messages < MAX_MESSAGES
    }

    fn add_fields(&mut self, time: Timestamp, fields: &Fields<'_>) {
        let mut added = Vec::new();
        let mut has_room = true;
        for item_names in [ItemNames::ByMember, ItemNames::ByPosition] {
            fields.visit(item_names, &mut |name, value| {
                if !self.is_newest_with(name) {
                    return;
                }
                if let Some((newest_at, json)) = self.fields.get_mut(name) {
                    // A later item of the same message has the same name.
                    if *newest_at == time {
                        *json = to_json(value);
                    }
                    return;
                }
                has_room = has_room && self.make_room(added.len());
                if has_room {
                    self.fields.insert(name.to_owned(), (time, to_json(value)));
                    added.push(name.to_owned());
                }
            });
        }
        self.origins.0.names.push(added);
    }

    /// Records that the current message has a field, and returns whether no newer message has it.
    fn is_newest_with(&mut self, name: &str) -> bool {
        let newest = &mut self.origins.0.newest;
        if newest.len() >= MAX_SEEN_NAMES {
            self.is_truncated = true;
            return false;
        }
        let mut hasher = DefaultHasher::new();
        hasher.write(name.as_bytes());
        *newest.entry(hasher.finish()).or_insert(self.messages) == self.messages
    }

    /// Returns whether there is room for another field of a message that has added `count`. If necessary, removes a
    /// field of a larger message.
    fn make_room(&mut self, count: usize) -> bool {
        if self.fields.len() < MAX_FIELDS {
            return true;
        }
        self.is_truncated = true;
        let messages = self.origins.0.names.iter_mut();
        let removed = messages
            .max_by_key(|names| names.len())
            .filter(|names| names.len() > GUARANTEED_FIELDS.max(count + 1))
            .and_then(Vec::pop);
        removed.is_some_and(|name| self.fields.remove(&name).is_some())
    }

    /// Returns each field's name, time and value, ordered by name.
    pub fn fields(&self) -> impl Iterator<Item = (&str, Timestamp, Value)> {
        self.fields.iter().map(|(name, (time, json))| {
            (
                name.as_str(),
                *time,
                serde_json::from_str::<Value>(json).unwrap_or_default(),
            )
        })
    }
}

fn to_json(value: &Value) -> String {
    match value {
        Value::String(text) => Value::String(abbreviate(text, MAX_STRING_BYTES)).to_string(),
        _ => value.to_string(),
    }
}
