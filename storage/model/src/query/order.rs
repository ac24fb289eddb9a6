//! A total order on values, for `ORDER BY`, `MIN` and `MAX`.

use std::cmp::Ordering;

use bincode::{Decode, Encode};
use serde::ser::{Serialize, Serializer};

use super::number::Number;
use super::value::Value;
use crate::limits::QUERY_ORDER_BYTES;

/// A sort key. The order is undefined, null, false, true, numbers, strings (bytewise), arrays, objects. All arrays
/// compare equal, as do all objects.
#[derive(Debug, Clone, Encode, Decode)]
pub enum SortValue {
    Undefined,
    Null,
    Bool(bool),
    Number(Number),
    Text(String),
    Array,
    Object,
}

impl SortValue {
    /// Returns the sort key of `value`, truncating strings to [`QUERY_ORDER_BYTES`].
    pub fn of(value: &Value<'_>) -> Self {
        match value {
            Value::Text(text) => {
                let end = text.floor_char_boundary(QUERY_ORDER_BYTES);
                Self::Text(text[..end].to_owned())
            }
            other => Self::whole(other),
        }
    }

    /// Converts `value` without truncating.
    pub fn whole(value: &Value<'_>) -> Self {
        match value {
            Value::Undefined => Self::Undefined,
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(*value),
            Value::Number(number) => Self::Number(*number),
            Value::Text(text) => Self::Text(text.to_string()),
            Value::Array | Value::List(_) => Self::Array,
            Value::Object => Self::Object,
        }
    }

    /// Truncates a string as [`SortValue::of`] does.
    pub fn shortened(self) -> Self {
        match self {
            Self::Text(mut text) => {
                text.truncate(text.floor_char_boundary(QUERY_ORDER_BYTES));
                Self::Text(text)
            }
            other => other,
        }
    }

    /// Compares with the sort key of `value`, without allocating it.
    pub fn compare(&self, value: &Value<'_>) -> Ordering {
        match (self, value) {
            (Self::Bool(a), Value::Bool(b)) => a.cmp(b),
            (Self::Number(a), Value::Number(b)) => a.compare(*b),
            (Self::Text(a), Value::Text(b)) => {
                let end = b.floor_char_boundary(QUERY_ORDER_BYTES);
                a.as_str().cmp(&b[..end])
            }
            _ => self.rank().cmp(&rank(value)),
        }
    }

    /// Returns the heap usage in bytes.
    pub fn heap_size(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            _ => 0,
        }
    }

    pub fn is_defined(&self) -> bool {
        !matches!(self, Self::Undefined)
    }

    fn rank(&self) -> u8 {
        match self {
            Self::Undefined => 0,
            Self::Null => 1,
            Self::Bool(_) => 2,
            Self::Number(_) => 3,
            Self::Text(_) => 4,
            Self::Array => 5,
            Self::Object => 6,
        }
    }
}

fn rank(value: &Value<'_>) -> u8 {
    match value {
        Value::Undefined => 0,
        Value::Null => 1,
        Value::Bool(_) => 2,
        Value::Number(_) => 3,
        Value::Text(_) => 4,
        Value::Array | Value::List(_) => 5,
        Value::Object => 6,
    }
}

impl Ord for SortValue {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Bool(a), Self::Bool(b)) => a.cmp(b),
            (Self::Number(a), Self::Number(b)) => a.compare(*b),
            (Self::Text(a), Self::Text(b)) => a.cmp(b),
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

impl PartialOrd for SortValue {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SortValue {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for SortValue {}

/// Serializes as JSON; undefined values, arrays and objects become null.
impl Serialize for SortValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Undefined | Self::Null | Self::Array | Self::Object => {
                serializer.serialize_unit()
            }
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Number(Number::Int(value)) => serializer.serialize_i64(*value),
            Self::Number(Number::Float(value)) => serializer.serialize_f64(*value),
            Self::Text(text) => serializer.serialize_str(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use super::*;
    use crate::query::Elements;

    fn text(text: &str) -> Value<'_> {
        Value::Text(Cow::Borrowed(text))
    }

    #[test]
    fn values_of_all_types_are_totally_ordered() {
        let ascending = [
            Value::Undefined,
            Value::Null,
            Value::Bool(false),
            Value::Bool(true),
            Value::Number(Number::Float(-0.5)),
            Value::Number(Number::Int(10)),
            text("10"),
            text("9"),
            Value::List(Elements::Values(Vec::new())),
            Value::Object,
        ];
        for (a, left) in ascending.iter().enumerate() {
            for (b, right) in ascending.iter().enumerate() {
                let key = SortValue::of(left);
                assert_eq!(key.cmp(&SortValue::of(right)), a.cmp(&b));
                assert_eq!(key.compare(right), a.cmp(&b));
            }
        }
    }

    #[test]
    fn long_strings_sort_by_their_prefix() {
        let long = "\u{e4}".repeat(QUERY_ORDER_BYTES);
        let longer = format!("{long}x");
        assert_eq!(SortValue::of(&text(&long)), SortValue::of(&text(&longer)));
        assert_eq!(
            SortValue::whole(&text(&longer)).shortened(),
            SortValue::of(&text(&long))
        );
        assert!(SortValue::of(&text(&long)).compare(&text(&longer)).is_eq());
        assert_ne!(
            SortValue::whole(&text(&long)),
            SortValue::whole(&text(&longer))
        );
    }
}
