//! The newest value of each field.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use bincode::{Decode, Encode};
use serde_json::Value;

use super::fields::visit_fields;
use crate::event::Record;
use crate::time::Timestamp;

const MAX_MESSAGES: u32 = 100;
const MAX_FIELDS: usize = 256;
/// Longer strings are shortened, and end in an ellipsis.
const MAX_STRING_BYTES: usize = 1024;

/// The newest value of each field among a sender's last 100 messages.
#[derive(Debug, Clone, Default, Encode, Decode)]
#[non_exhaustive]
pub struct LatestValues {
    /// The time and the JSON text of each field.
    fields: BTreeMap<String, (Timestamp, String)>,
    messages: u32,
    /// The number of messages whose body was ignored.
    pub ignored: u64,
    /// Whether fields may be missing because a limit was reached.
    pub is_truncated: bool,
}

impl LatestValues {
    /// Adds a message; call this from newest to oldest. Returns `Break` when the message limit is reached.
    pub fn add(&mut self, time: Timestamp, record: &Record) -> ControlFlow<()> {
        let is_read = visit_fields(record, &mut |name, value| {
            if self.fields.contains_key(name) {
                return;
            }
            if self.fields.len() < MAX_FIELDS {
                self.fields.insert(name.to_owned(), (time, to_json(value)));
            } else {
                self.is_truncated = true;
            }
        });
        self.ignored += u64::from(!is_read);
        self.messages += 1;
        if self.messages < MAX_MESSAGES {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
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
        Value::String(text) if text.len() > MAX_STRING_BYTES => {
            let start = &text[..text.floor_char_boundary(MAX_STRING_BYTES)];
            Value::String(format!("{start}…")).to_string()
        }
        _ => value.to_string(),
    }
}
