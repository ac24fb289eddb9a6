//! Parses one JSON document as it was typed, pasted or saved.

use std::borrow::Cow;
use std::fmt;

use serde_json::value::RawValue;
use thiserror::Error;

use super::paste::{is_blank, tidy};
use crate::excerpt::shorten;

/// Values that Python and JavaScript print, but JSON lacks. No other word is quoted in errors, because it may be a secret.
const FOREIGN_WORDS: &str = "NaN nan Infinity inf None undefined True False";

/// The reason why a text is not JSON.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum NotJson {
    #[error("the input is empty")]
    Empty,
    #[error("the input ends unexpectedly; it may be truncated")]
    CutOff,
    #[error("unexpected text after the end of the document")]
    MoreBehind,
    #[error("a device must be a JSON object, such as {{\"id\":\"thermostat-1\"}}")]
    NoObject,
    #[error("the row has more cells than the table has columns")]
    MoreCells,
    #[error("a cell is in a column without a name; name the column, or delete it")]
    UnnamedColumn,
    #[error(
        "the list of devices is inside an object; give the list alone, as `jq .devices` prints it"
    )]
    WrappedList,
    #[error("{0} is not a JSON value: write a finite number, true, false or null")]
    ForeignWord(&'static str),
    /// The parser's own message.
    #[error("{0}")]
    Other(String),
}

/// A JSON syntax error with its 1-based position.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub struct InvalidDocument {
    pub line: u64,
    /// `None` if the position within the line is not known.
    pub column: Option<usize>,
    pub cause: NotJson,
}

impl InvalidDocument {
    pub(super) fn on_line(line: u64, cause: NotJson) -> Self {
        Self {
            line,
            column: None,
            cause,
        }
    }

    /// Describes the error without its line number.
    pub fn within_line(&self) -> String {
        match self.column {
            Some(column) => format!("column {column}: {}", self.cause),
            None => self.cause.to_string(),
        }
    }
}

impl fmt::Display for InvalidDocument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.column.is_some() { ',' } else { ':' };
        write!(f, "line {}{separator} {}", self.line, self.within_line())
    }
}

/// Parses one JSON document, tolerating enclosing quotes left by a shell and quotes doubled by a spreadsheet.
///
/// # Errors
/// Fails unless `text` is exactly one JSON document.
pub fn document(text: &str) -> Result<Box<RawValue>, InvalidDocument> {
    let trimmed = text.trim_matches(is_blank);
    let error = match parse_raw(trimmed) {
        Ok(document) => return Ok(document),
        Err(error) => error,
    };
    let cell =
        unquote_cell(trimmed, true).and_then(|(inner, rest)| rest.is_empty().then_some(inner));
    let fallbacks = [cell.as_deref(), Some(tidy(trimmed))];
    let read = fallbacks
        .into_iter()
        .flatten()
        .find_map(|text| parse_raw(text).ok());
    read.ok_or(error)
}

fn parse_raw(text: &str) -> Result<Box<RawValue>, InvalidDocument> {
    serde_json::from_str(text).map_err(|error| invalid(text, 1, &error))
}

/// Unquotes the CSV cell at the start of `text`, returning it and the rest. Returns `None` if the cell is unquoted or
/// incomplete. Unless the input has `ended`, a final quote may be the first of a pair.
pub(super) fn unquote_cell(text: &str, ended: bool) -> Option<(Cow<'_, str>, &str)> {
    let inner = text.strip_prefix('"')?;
    let mut from = 0;
    loop {
        let end = from + inner.get(from..)?.find('"')?;
        let trailing = inner.get(end + 1..)?;
        if trailing.is_empty() && !ended {
            return None;
        }
        if !trailing.starts_with('"') {
            let cell = inner.get(..end)?;
            let cell = if from == 0 {
                cell.into()
            } else {
                cell.replace("\"\"", "\"").into()
            };
            return Some((cell, trailing));
        }
        from = end + 2;
    }
}

/// Converts a parse error in `text`, which starts on line `first_line`, to an [`InvalidDocument`].
pub(super) fn invalid(text: &str, first_line: u64, error: &serde_json::Error) -> InvalidDocument {
    let line = text
        .split('\n')
        .nth(error.line().saturating_sub(1))
        .unwrap_or_default();
    // serde_json counts bytes, up to and including the last one that it has read.
    let before = shorten(line, error.column().saturating_sub(1));
    let word_start = before.trim_end_matches(char::is_alphanumeric).len();
    let mut words = line[word_start..].split(|c: char| !c.is_alphanumeric());
    let word = words.next().filter(|_| !error.is_eof());
    let foreign = FOREIGN_WORDS.split(' ').find(|known| Some(*known) == word);
    InvalidDocument {
        line: first_line + (error.line() as u64).saturating_sub(1),
        column: Some(before.chars().count() + 1),
        cause: foreign.map_or_else(|| cause(text, error), NotJson::ForeignWord),
    }
}

/// Describes a parse error without its position.
fn cause(text: &str, error: &serde_json::Error) -> NotJson {
    if text.is_empty() {
        return NotJson::Empty;
    }
    if error.is_eof() {
        return NotJson::CutOff;
    }
    let message = error.to_string();
    NotJson::Other(
        message
            .split(" at line ")
            .next()
            .unwrap_or_default()
            .to_owned(),
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn shell_and_spreadsheet_quoting_is_stripped() {
        for (text, expected) in [
            (r#"{"a":1}"#, r#"{"a":1}"#),
            (" {\"a\":1}\r\n\n", r#"{"a":1}"#),
            ("\u{feff}[1]", "[1]"),
            (r#"'{"a":1}'"#, r#"{"a":1}"#),
            (r#""{""a"":""b""}""#, r#"{"a":"b"}"#),
            (r#""a text""#, r#""a text""#),
            ("null", "null"),
        ] {
            assert_eq!(document(text).unwrap().get(), expected, "{text}");
        }
    }

    #[test]
    fn an_error_reports_its_cause_and_position() {
        let other = |message: &str| NotJson::Other(message.to_owned());
        for (text, position, cause) in [
            ("", (1, 1), NotJson::Empty),
            ("\u{feff} \n", (1, 1), NotJson::Empty),
            (r#"{"a":1"#, (1, 6), NotJson::CutOff),
            ("{“a”:1}", (1, 2), other("key must be a string")),
            ("{\n\"ö\":x}", (2, 5), other("expected value")),
            ("{} {}", (1, 4), other("trailing characters")),
            (r#"{"a":NaN}"#, (1, 6), NotJson::ForeignWord("NaN")),
            (r#"{"a":nan}"#, (1, 7), NotJson::ForeignWord("nan")),
            ("[-Infinity]", (1, 3), NotJson::ForeignWord("Infinity")),
            (r#"{"a":NaNcy}"#, (1, 6), other("expected value")),
        ] {
            let error = document(text).unwrap_err();
            assert_eq!(error.cause, cause, "{text:?}");
            assert_eq!((error.line, error.column.unwrap()), position, "{text:?}");
        }
    }

    #[test]
    fn a_cell_ends_at_a_quote_that_is_not_doubled() {
        let (cell, rest) = unquote_cell(r#""a ""b"" c";d"#, false).unwrap();
        assert_eq!((&*cell, rest), (r#"a "b" c"#, ";d"));
        assert_eq!(unquote_cell("\"\"", true).unwrap(), ("".into(), ""));
        assert_eq!(unquote_cell("\"\"\"\"", true).unwrap(), ("\"".into(), ""));
        for (text, ended) in [("\"\"", false), ("\"a", true), ("a", true)] {
            assert_eq!(unquote_cell(text, ended), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_text_never_panics(text in "[a{}\\[\\]\",:'“ö\n0-9 ]{0,20}") {
            let _ = document(&text);
        }
    }
}
