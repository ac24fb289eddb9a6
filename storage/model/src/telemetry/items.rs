//! Names and selects the items of arrays: `[0]`, `[*]` and `[n=temp]`.

use std::borrow::Cow;

use serde_json::Value;

/// The name of a SenML record (RFC 8428, 4.2).
pub(super) const SENML_NAME: &str = "n";
/// The prefix of the names of a SenML record and those after it (RFC 8428, 4.1).
pub(super) const SENML_BASE_NAME: &str = "bn";
/// The source of a message in OPC UA PubSub. It is the only number that names an item; others are often counters.
const OPC_WRITER: &str = "DataSetWriterId";
/// The members that name an item, by precedence.
const NAME_MEMBERS: [&str; 8] = [
    SENML_NAME,
    "NodeId",
    "DataSetWriterName",
    OPC_WRITER,
    "name",
    "Name",
    "id",
    "Id",
];

/// The members that have the time of a reading, ignoring case.
const TIME_MEMBERS: [&str; 3] = ["ts", "time", "timestamp"];

/// An item of an array.
#[derive(Debug, Clone, Copy)]
pub(super) struct Item<'v> {
    pub(super) index: usize,
    pub(super) value: &'v Value,
    /// The SenML base name that applies to the item, or an empty string.
    base_name: &'v str,
}

/// The part of a field's name that follows a `[`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Selector<'n> {
    All {
        rest: &'n str,
    },
    Position {
        index: usize,
        rest: &'n str,
    },
    /// `rest` begins with the member's value. That may contain `]`, so only an item tells where it ends.
    Member {
        member: &'n str,
        rest: &'n str,
    },
}

pub(super) fn items_of(array: &[Value]) -> impl Iterator<Item = Item<'_>> {
    let mut base_name = "";
    array.iter().enumerate().map(move |(index, value)| {
        base_name = value[SENML_BASE_NAME].as_str().unwrap_or(base_name);
        Item {
            index,
            value,
            base_name,
        }
    })
}

pub(super) fn is_time_member(key: &str) -> bool {
    TIME_MEMBERS.iter().any(|it| it.eq_ignore_ascii_case(key))
}

/// Returns whether the items of an array have their own times.
pub(super) fn is_series(array: &[Value]) -> bool {
    fn has_time(value: &Value) -> bool {
        let mut members = value.as_object().into_iter().flatten();
        members.any(|(key, member)| is_time_member(key) || has_time(member))
    }
    array.iter().any(has_time)
}

impl<'v> Item<'v> {
    /// Returns the member that names the item, and the name. A name longer than `max_bytes` is not used.
    pub(super) fn name(self, max_bytes: usize) -> Option<(&'static str, Cow<'v, str>)> {
        if self.base_name.len() > max_bytes {
            return None;
        }
        let named = if self.base_name.is_empty() {
            NAME_MEMBERS.into_iter().find_map(|member| {
                let name = match &self.value[member] {
                    Value::String(text) if !text.is_empty() => Cow::Borrowed(text.as_str()),
                    Value::Number(number) if member == OPC_WRITER => Cow::Owned(number.to_string()),
                    _ => return None,
                };
                Some((member, name))
            })
        } else {
            let name = [self.base_name, self.senml_name()].concat();
            Some((SENML_NAME, Cow::Owned(name)))
        };
        named.filter(|(_, name)| name.len() <= max_bytes)
    }

    fn senml_name(self) -> &'v str {
        self.value[SENML_NAME].as_str().unwrap_or_default()
    }

    /// Returns what follows the `]` in `text`, if the value of `member` precedes it. The value may be quoted.
    fn strip_member<'n>(self, member: &str, text: &'n str) -> Option<&'n str> {
        let strip = |prefix: &str, value: &str| {
            ["", "'", "\""].into_iter().find_map(|quote| {
                [quote, prefix, value, quote, "]"]
                    .into_iter()
                    .try_fold(text, |rest, part| rest.strip_prefix(part))
            })
        };
        if member == SENML_NAME
            && !self.base_name.is_empty()
            && let Some(rest) = strip(self.base_name, self.senml_name())
        {
            return Some(rest);
        }
        match self.value.get(member)? {
            Value::String(value) => strip("", value),
            Value::Array(_) | Value::Object(_) => None,
            other => strip("", &other.to_string()),
        }
    }
}

impl<'n> Selector<'n> {
    /// Parses the selector at the start of `name`.
    pub(super) fn parse(name: &'n str) -> Option<Self> {
        let text = name.strip_prefix('[')?;
        let (inner, rest) = text.split_once(']')?;
        if inner == "*" {
            Some(Self::All { rest })
        } else if let Ok(index) = inner.parse() {
            Some(Self::Position { index, rest })
        } else {
            let (member, rest) = text.split_once('=')?;
            Some(Self::Member { member, rest })
        }
    }

    /// Returns the rest of the field's name if `item` is selected.
    pub(super) fn apply(self, item: Item<'_>) -> Option<&'n str> {
        match self {
            Self::All { rest } => Some(rest),
            Self::Position { index, rest } => (index == item.index).then_some(rest),
            Self::Member { member, rest } => item.strip_member(member, rest),
        }
    }
}
