//! Parses one JSON document as it was typed, pasted or saved, and explains why an invalid one is invalid.

use std::borrow::Cow;

use serde_json::value::RawValue;
use thiserror::Error;

use super::paste::{is_blank, tidy};

/// The reason why a text is not JSON.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum NotJson {
    #[error("the input is empty")]
    Empty,
    #[error("the input ends unexpectedly; it may be truncated")]
    CutOff,
    #[error("JSON has double quotes (\"), not single ones")]
    SingleQuote,
    #[error("{0} is a typographic quote; JSON needs straight quotes (\")")]
    TypographicQuote(char),
    #[error(
        "names and strings need double quotes (\"), which a shell removes unless the whole value is in single quotes"
    )]
    NoQuotes,
    #[error("a list or object has a trailing comma")]
    TrailingComma,
    #[error("JSON has no comments; delete this one")]
    Comment,
    #[error("the backticks of a Markdown code block are not part of JSON; delete their lines")]
    CodeFence,
    #[error("a string does not end on its line")]
    OpenText,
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
    /// The parser's own message.
    #[error("{0}")]
    Other(String),
}

/// A JSON syntax error with its 1-based position.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {line}, column {column}: {cause}")]
pub struct InvalidDocument {
    pub line: u64,
    pub column: usize,
    pub cause: NotJson,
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
    // serde_json reports the last character read or, for a newline in a string, the one before it.
    let is_line_end = error.to_string().starts_with("control character");
    let at = error.column().saturating_sub(usize::from(!is_line_end));
    let mut at = at.min(line.len());
    while !line.is_char_boundary(at) {
        at -= 1;
    }
    let (before, from) = line.split_at(at);
    InvalidDocument {
        line: first_line + (error.line() as u64).saturating_sub(1),
        column: before.chars().count() + 1,
        cause: cause(text, from, error),
    }
}

/// Classifies a parse error. `from` starts at the offending character.
fn cause(text: &str, from: &str, error: &serde_json::Error) -> NotJson {
    let message = error.to_string();
    let message = message.split(" at line ").next().unwrap_or_default();
    let trailing = message.starts_with("trailing characters");
    match from.chars().next() {
        _ if text.trim_matches(is_blank).is_empty() => NotJson::Empty,
        _ if error.is_eof() => NotJson::CutOff,
        _ if message.starts_with("control character") => NotJson::OpenText,
        _ if message.starts_with("trailing comma") => NotJson::TrailingComma,
        _ if from.starts_with("//") || from.starts_with("/*") => NotJson::Comment,
        _ if from.starts_with("```") => NotJson::CodeFence,
        Some('\'') => NotJson::SingleQuote,
        Some(quote @ ('“' | '”' | '„' | '‘' | '’' | '«' | '»')) => {
            NotJson::TypographicQuote(quote)
        }
        Some('}' | ']') if !trailing => NotJson::TrailingComma,
        Some(letter) if letter.is_alphabetic() && !trailing => NotJson::NoQuotes,
        _ if trailing => NotJson::MoreBehind,
        _ => NotJson::Other(message.to_owned()),
    }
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
        for (text, position, cause) in [
            ("", (1, 1), NotJson::Empty),
            ("\u{feff} \n", (1, 1), NotJson::Empty),
            (r#"{"a":1"#, (1, 6), NotJson::CutOff),
            ("{'a':1}", (1, 2), NotJson::SingleQuote),
            ("{“a”:1}", (1, 2), NotJson::TypographicQuote('“')),
            ("{interval:10}", (1, 2), NotJson::NoQuotes),
            ("// lamp\n{}", (1, 1), NotJson::Comment),
            ("```json\n{}\n```", (1, 1), NotJson::CodeFence),
            ("hello", (1, 1), NotJson::NoQuotes),
            ("{\"a\":1,\n}", (2, 1), NotJson::TrailingComma),
            ("[1,]", (1, 4), NotJson::TrailingComma),
            ("{\"a\":\"b\n\"}", (1, 8), NotJson::OpenText),
            ("{} {}", (1, 4), NotJson::MoreBehind),
        ] {
            let error = document(text).unwrap_err();
            assert_eq!(error.cause, cause, "{text:?}");
            assert_eq!((error.line, error.column), position, "{text:?}");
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
