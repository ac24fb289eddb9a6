//! Query errors with source positions.

use std::fmt::Write as _;

use thiserror::Error;

/// An error in a query, with its position.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {line}, column {column}: {message}")]
pub struct QueryError {
    /// A description of the error, without a trailing full stop.
    pub message: String,
    /// The error's 0-based offset in the query, in characters.
    pub offset: usize,
    /// The 1-based line number.
    pub line: usize,
    /// The 1-based column number, in characters.
    pub column: usize,
}

impl QueryError {
    /// Creates an error at byte offset `byte` of `text`.
    pub(super) fn at(text: &str, byte: usize, message: impl Into<String>) -> Self {
        let before = text.get(..byte).unwrap_or(text);
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        Self {
            message: message.into(),
            offset: before.chars().count(),
            line: before.matches('\n').count() + 1,
            column: before[line_start..].chars().count() + 1,
        }
    }

    /// Renders the offending line with a caret under the error, followed by the message.
    ///
    /// ```text
    /// SELECT * FORM devices
    ///          ^ expected FROM, found FORM
    /// ```
    pub fn render(&self, text: &str) -> String {
        let line = text.split('\n').nth(self.line - 1).unwrap_or_default();
        let mut out = format!("{}\n", line.trim_end_matches('\r'));
        // Preserve tabs so that the caret lines up.
        let indent = line.chars().chain(std::iter::repeat(' '));
        out.extend(
            indent
                .take(self.column - 1)
                .map(|char| if char == '\t' { '\t' } else { ' ' }),
        );
        // Writing to a String can't fail.
        let _ = write!(out, "^ {}", self.message);
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_counted_in_characters_and_lines() {
        let text = "SELECT *\nFROM \u{e4}\u{f6} x";
        let byte = text.find('x').unwrap();
        let error = QueryError::at(text, byte, "no x here");
        assert_eq!((error.offset, error.line, error.column), (17, 2, 9));
        assert_eq!(error.to_string(), "line 2, column 9: no x here");
        assert_eq!(
            error.render(text),
            "FROM \u{e4}\u{f6} x\n        ^ no x here"
        );
    }

    #[test]
    fn an_error_can_point_at_the_end_of_the_input() {
        let error = QueryError::at("SELECT", 6, "expected a name");
        assert_eq!(error.render("SELECT"), "SELECT\n      ^ expected a name");
        let error = QueryError::at("", 0, "nothing");
        assert_eq!(error.render(""), "\n^ nothing");
    }

    #[test]
    fn a_tab_before_the_caret_stays_a_tab() {
        let error = QueryError::at("\tx", 1, "here");
        assert_eq!(error.render("\tx"), "\tx\n\t^ here");
    }
}
