//! A position in a merged stream: one position for each of its sources.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::str::FromStr;

use crate::error::MonitorError;

/// The maximum length of an invalid cursor quoted in an error.
const MAX_QUOTED_BYTES: usize = 64;

/// The position at which a reader resumes, written `0:17,1:4`. It is valid on every node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor(BTreeMap<String, u64>);

impl Cursor {
    /// The key of the start-time filter, used for sources that cannot seek by time.
    pub(crate) const TIME_KEY: &'static str = "t";

    pub(crate) fn position(&self, key: &str) -> Option<u64> {
        self.0.get(key).copied()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(crate) fn format<'a>(positions: impl Iterator<Item = (&'a str, u64)>) -> String {
        let mut text = String::new();
        for (key, position) in positions {
            let comma = if text.is_empty() { "" } else { "," };
            // Writing to a String can't fail.
            let _ = write!(text, "{comma}{key}:{position}");
        }
        text
    }
}

impl FromStr for Cursor {
    type Err = MonitorError;

    fn from_str(text: &str) -> Result<Self, MonitorError> {
        let pair = |pair: &str| {
            let (key, position) = pair.split_once(':')?;
            let is_key = (1..=24).contains(&key.len())
                && key.bytes().all(|byte| byte.is_ascii_alphanumeric());
            is_key.then_some((key.to_owned(), position.parse().ok()?))
        };
        let positions: Option<BTreeMap<String, u64>> = text.trim().split(',').map(pair).collect();
        positions.map(Cursor).ok_or_else(|| {
            let text = roost_model::shorten(text, MAX_QUOTED_BYTES);
            MonitorError::invalid(format!(
                "invalid cursor {text:?}: must be a cursor or an event id returned by this route"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Cursor;

    #[test]
    fn a_cursor_round_trips() {
        let text = Cursor::format([("0", 17), ("n2", u64::MAX)].into_iter());
        let cursor: Cursor = text.parse().unwrap();
        assert_eq!(cursor.position("0"), Some(17));
        assert_eq!(cursor.position("n2"), Some(u64::MAX));
        assert_eq!(cursor.position("1"), None);
    }

    #[test]
    fn malformed_cursors_are_rejected() {
        for text in ["", "17", "0:", ":1", "0:1,", "0:-1", "a b:1"] {
            assert!(text.parse::<Cursor>().is_err(), "{text}");
        }
    }
}
