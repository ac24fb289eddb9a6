//! A streaming parser for sequences of JSON documents in several layouts.
//!
//! ```text
//!  one per line │ multi-line │ concatenated │ in a list │ separating or trailing commas
//!  in the quotes of a spreadsheet's column │ a table with a header │ `az iot hub state export`
//!      └─► Documents ─► Found::Document, each on one line │ Found::Fault, after which parsing continues
//! ```

mod cursor;
mod missing_id;
mod state;
mod table;
mod tag_column;
mod value;

use std::borrow::Cow;
use std::collections::VecDeque;

use thiserror::Error;

use super::json::{InvalidDocument, NotJson, unquote_cell};
use super::paste::is_blank;
use cursor::Cursor;
use state::State;
use table::{Subject, Table};
use value::{ValueError, on_one_line, value};

/// The size limit of one document, in bytes.
const MAX_DOCUMENT_BYTES: usize = 16 << 20;

/// Above this size, an incomplete document is reparsed only after growing by half.
const REPARSE_THRESHOLD_BYTES: usize = 256;

/// A JSON document on a single line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    /// The line that it begins on, counted from 1.
    pub line: u64,
    pub text: String,
    /// Says why a cell of its row may have been misread.
    pub warning: Option<String>,
}

/// A parsed document, or a recoverable error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Found {
    Document(Document),
    /// An invalid document, which is skipped.
    Fault(InvalidDocument),
}

/// An unrecoverable input error.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Unreadable {
    #[error(
        "line {line} is neither a JSON document, such as {{\"id\":\"thermostat-1\"}}, nor the header of a table, such as id,status"
    )]
    Neither { line: u64 },
    #[error("{}", table::column_problem(.name))]
    Column { name: String },
    #[error("the table's column {name:?} duplicates an earlier column; delete one of them")]
    RepeatedColumn { name: String },
    #[error("the document that begins on line {line} does not end within {} MiB", MAX_DOCUMENT_BYTES >> 20)]
    Endless { line: u64 },
}

/// Extracts documents from streamed text.
#[derive(Debug, Default)]
pub struct Documents {
    subject: Subject,
    /// The column of a table that holds the device ids, if the user chose one.
    id_column: Option<String>,
    /// The cells of a header that has no column of ids.
    refused_header: Vec<String>,
    cursor: Cursor,
    ended: bool,
    /// The number of unread bytes needed before parsing is tried again.
    needed_bytes: usize,
    mode: Mode,
    /// Whether the input's format has been detected.
    is_detected: bool,
    /// Whether the input is anything other than one document per line.
    is_free_form: bool,
    /// The line of the latest document.
    last_line: u64,
    ready: VecDeque<Document>,
}

#[derive(Debug, Default)]
enum Mode {
    #[default]
    TopLevel,
    /// Between `[` and `]`.
    List {
        line: u64,
    },
    /// Error recovery: skip to a line that may start a document and is indented no more than the invalid one.
    Recovering {
        indent: usize,
        list: Option<u64>,
    },
    Table(Table),
    State(State),
}

// === impl Document ===

impl Document {
    fn new(line: u64, text: String) -> Self {
        Self {
            line,
            text,
            warning: None,
        }
    }
}

// === impl Documents ===

impl Documents {
    /// Creates a parser for enrollments, which have their own table columns. The default parser reads devices.
    pub fn of_enrollments() -> Self {
        Self {
            subject: Subject::Enrollments,
            ..Self::default()
        }
    }

    /// Creates a parser for devices. A table has their ids in `id_column`, or by default in `id` or `deviceId`.
    pub fn of_devices(id_column: Option<String>) -> Self {
        Self {
            id_column,
            ..Self::default()
        }
    }

    /// Formats an error with the examples and column names for this parser's kind of document.
    pub fn explain(&self, error: &Unreadable) -> String {
        let text = match (self.subject, error) {
            (Subject::Enrollments, Unreadable::Neither { line }) => format!(
                "line {line} is neither a JSON document, such as {{\"registrationId\":\"pump-7\"}}, nor the header of a table, such as registrationId,primaryKey,secondaryKey"
            ),
            (Subject::Enrollments, Unreadable::Column { name }) => {
                let known: Vec<&str> = self
                    .subject
                    .columns()
                    .iter()
                    .map(|(known, _)| *known)
                    .collect();
                format!(
                    "the table has an unknown column {name:?}: expected {}; other fields need JSON",
                    known.join(", ")
                )
            }
            (Subject::Devices, Unreadable::Neither { line }) if !self.refused_header.is_empty() => {
                missing_id::explain(*line, &self.refused_header, self.id_column.as_deref())
            }
            _ => error.to_string(),
        };
        match error {
            Unreadable::Neither { line } => {
                format!("{text}. If line {line} is a title, delete it: the header must come first")
            }
            _ => text,
        }
    }

    /// Appends output from a [`Decoder`](super::Decoder).
    pub fn push(&mut self, text: &str) {
        self.cursor.push(text);
    }

    /// Marks the end of the input.
    pub fn end(&mut self) {
        self.ended = true;
        self.needed_bytes = 0;
    }

    /// Returns the next document or recoverable error, or `None` if more input is needed or all is consumed.
    ///
    /// # Errors
    /// Fails if the rest of the input cannot be parsed.
    pub fn next_found(&mut self) -> Result<Option<Found>, Unreadable> {
        if let Some(document) = self.ready.pop_front() {
            return Ok(Some(Found::Document(document)));
        }
        if self.cursor.rest().len() < self.needed_bytes {
            return Ok(None);
        }
        let found = match &mut self.mode {
            Mode::Table(_) => self.next_row(),
            Mode::State(_) => self.next_entry(),
            _ => self.next_json()?,
        };
        if found.is_none() && !self.ended {
            let rest = self.cursor.rest().len();
            if rest > MAX_DOCUMENT_BYTES {
                let line = self.cursor.line();
                return Err(Unreadable::Endless { line });
            }
            // Avoid reparsing a long document after every chunk.
            self.needed_bytes = rest
                + if rest > REPARSE_THRESHOLD_BYTES {
                    rest / 2
                } else {
                    1
                };
        } else {
            self.needed_bytes = 0;
        }
        Ok(found)
    }

    /// Returns whether the documents are the rows of a table.
    pub fn is_table(&self) -> bool {
        matches!(self.mode, Mode::Table(_))
    }

    /// Returns whether every document so far was on its own line.
    pub fn one_a_line(&self) -> bool {
        !self.is_free_form
    }

    /// Returns the names of the text's parts that were skipped because they are not devices.
    pub fn passed_over(&self) -> &[String] {
        match &self.mode {
            Mode::State(state) => state.passed_over(),
            _ => &[],
        }
    }

    fn next_json(&mut self) -> Result<Option<Found>, Unreadable> {
        if let Mode::Recovering { indent, list } = self.mode {
            if !self.cursor.skip_to_next_document(indent, self.ended) {
                return Ok(self.unclosed_list_error(list));
            }
            self.mode = list.map_or(Mode::TopLevel, |line| Mode::List { line });
        }
        if !self.is_detected {
            let rest = self.cursor.rest();
            let content = rest.trim_start_matches(is_separator);
            if !content.starts_with(['{', '[']) && !content.starts_with("\"{") {
                // Leading delimiters in a header are empty columns, so skip only whole lines.
                let before = &rest[..rest.len() - content.len()];
                let empty_lines = before.rfind('\n').map_or(0, |end| end + 1);
                let is_empty = content.is_empty();
                self.cursor.advance(empty_lines);
                return if is_empty {
                    Ok(None)
                } else {
                    self.parse_header()
                };
            }
        }
        loop {
            self.cursor.skip(is_separator);
            let list = self.list_start_line();
            let Some(first) = self.cursor.rest().chars().next() else {
                return Ok(self.unclosed_list_error(list));
            };
            match (first, list) {
                ('[', None) => {
                    self.is_detected = true;
                    self.is_free_form = true;
                    self.mode = Mode::List {
                        line: self.cursor.line(),
                    };
                    self.cursor.advance(1);
                }
                (']', Some(_)) => {
                    self.mode = Mode::TopLevel;
                    self.cursor.advance(1);
                }
                ('{', _) => {
                    if !self.is_detected {
                        match State::is_export(self.cursor.rest()) {
                            None if !self.ended => return Ok(None),
                            Some(true) if self.subject == Subject::Devices => {
                                self.is_detected = true;
                                self.is_free_form = true;
                                self.mode = Mode::State(State::default());
                                self.cursor.advance(1);
                                return Ok(self.next_entry());
                            }
                            _ => self.is_detected = true,
                        }
                    }
                    return Ok(self.next_value());
                }
                ('"', _) => {
                    self.is_detected = true;
                    return Ok(self.next_cell());
                }
                _ => return Ok(self.next_value()),
            }
        }
    }

    /// Returns the line on which the current list began.
    fn list_start_line(&self) -> Option<u64> {
        match self.mode {
            Mode::List { line } => Some(line),
            _ => None,
        }
    }

    /// Reports a list that is still open at the end of the text.
    fn unclosed_list_error(&mut self, list: Option<u64>) -> Option<Found> {
        let line = list.filter(|_| self.ended)?;
        self.mode = Mode::TopLevel;
        let fault = InvalidDocument::on_line(line, NotJson::CutOff);
        Some(Found::Fault(fault))
    }

    fn fault(&self, cause: NotJson) -> InvalidDocument {
        let line = self.cursor.line();
        let column = Some(self.cursor.column() + 1);
        InvalidDocument {
            line,
            column,
            cause,
        }
    }

    fn next_value(&mut self) -> Option<Found> {
        let line = self.cursor.line();
        match value(self.cursor.rest(), line, self.ended) {
            Ok(value) if value.starts_with('{') => {
                let bytes = value.len();
                let text = on_one_line(value).into_owned();
                Some(self.document(line, bytes, text))
            }
            Ok(_) => Some(self.recover(self.fault(NotJson::NoObject))),
            Err(ValueError::Incomplete(_)) if !self.ended => None,
            Err(ValueError::Incomplete(mut fault) | ValueError::Invalid(mut fault)) => {
                if fault.line == line {
                    fault.column = fault.column.map(|column| column + self.cursor.column());
                }
                Some(self.recover(fault))
            }
        }
    }

    /// Parses a quoted document: a spreadsheet cell or a JSON string.
    fn next_cell(&mut self) -> Option<Found> {
        let line = self.cursor.line();
        let rest = self.cursor.rest();
        let escaped = rest.strip_prefix("\"{\\").is_some();
        let cell: Option<(Cow<'_, str>, usize)> = if escaped {
            let mut texts = serde_json::Deserializer::from_str(rest).into_iter::<String>();
            let text = texts.next().and_then(Result::ok);
            text.map(|text| (text.into(), texts.byte_offset()))
        } else {
            unquote_cell(rest, self.ended).map(|(cell, after)| (cell, rest.len() - after.len()))
        };
        let Some((cell, bytes)) = cell else {
            return self
                .ended
                .then(|| self.recover(self.fault(NotJson::CutOff)));
        };
        let cell = cell.trim();
        match value(cell, line, true) {
            Ok(value) if value.starts_with('{') && value.len() == cell.len() => {
                let text = on_one_line(value).into_owned();
                Some(self.document(line, bytes, text))
            }
            _ if !cell.starts_with('{') => Some(self.recover(self.fault(NotJson::NoObject))),
            Ok(_) => Some(self.recover(self.fault(NotJson::MoreBehind))),
            Err(ValueError::Incomplete(fault) | ValueError::Invalid(fault)) => {
                // The column would be one in the unquoted text.
                Some(self.recover(InvalidDocument::on_line(fault.line, fault.cause)))
            }
        }
    }

    fn document(&mut self, line: u64, bytes: usize, text: String) -> Found {
        self.cursor.advance(bytes);
        self.is_free_form |= self.cursor.line() != line || self.last_line == line;
        self.last_line = line;
        Found::Document(Document::new(line, text))
    }

    /// Enters error recovery and returns `fault`.
    fn recover(&mut self, fault: InvalidDocument) -> Found {
        self.mode = Mode::Recovering {
            indent: self.cursor.column(),
            list: self.list_start_line(),
        };
        Found::Fault(fault)
    }

    /// Parses the first line as a table header, for input that does not start like JSON.
    fn parse_header(&mut self) -> Result<Option<Found>, Unreadable> {
        let rest = self.cursor.rest();
        let header = match rest.find('\n') {
            Some(end) => &rest[..end],
            None if self.ended => rest,
            None => return Ok(None),
        };
        let start = header.trim_start_matches(is_blank).to_ascii_lowercase();
        if start.starts_with("sep=") || start.starts_with("#type ") {
            // A spreadsheet's separator line, or PowerShell's type line. The header follows.
            let bytes = header.len();
            self.cursor.advance(bytes);
            return self.next_json();
        }
        let Some(table) = Table::new(header, self.subject, self.id_column.as_deref())? else {
            self.refused_header = table::split_header(header).1;
            let line = self.cursor.line();
            return Err(Unreadable::Neither { line });
        };
        let bytes = header.len();
        self.cursor.advance(bytes);
        self.is_detected = true;
        self.is_free_form = true;
        self.mode = Mode::Table(table);
        Ok(self.next_row())
    }

    fn next_row(&mut self) -> Option<Found> {
        loop {
            self.cursor.skip(|c| c == '\n');
            let line = self.cursor.line();
            let rest = self.cursor.rest();
            let Mode::Table(table) = &self.mode else {
                return None;
            };
            if rest.is_empty() {
                return None;
            }
            let (bytes, row) = table.row(line, rest, self.ended)?;
            self.cursor.advance(bytes);
            match row {
                Ok(document) if document.text == "{}" => {}
                Ok(document) => return Some(Found::Document(document)),
                Err(cause) => return Some(Found::Fault(InvalidDocument::on_line(line, cause))),
            }
        }
    }

    fn next_entry(&mut self) -> Option<Found> {
        loop {
            self.cursor.skip(|c| is_blank(c) || c == ',');
            let line = self.cursor.line();
            let ended = self.ended;
            let rest = self.cursor.rest();
            let remaining = rest.len();
            let Mode::State(state) = &mut self.mode else {
                return None;
            };
            if state.is_done() {
                let is_unexpected = remaining > 0 && state.abort();
                let fault = self.fault(NotJson::MoreBehind);
                self.cursor.advance(remaining);
                return is_unexpected.then_some(Found::Fault(fault));
            }
            let (bytes, documents) = match state.next(rest, line) {
                Ok(read) => read,
                Err(ValueError::Incomplete(_)) if !ended => return None,
                Err(ValueError::Incomplete(fault) | ValueError::Invalid(fault)) => {
                    // Recovery is impossible, because the start of the next entry is unknown.
                    state.abort();
                    self.cursor.advance(remaining);
                    // On the entry's first line, the column would count from the start of its value.
                    let column = fault.column.filter(|_| fault.line != line);
                    return Some(Found::Fault(InvalidDocument { column, ..fault }));
                }
            };
            self.cursor.advance(bytes);
            self.ready
                .extend(documents.into_iter().map(|text| Document::new(line, text)));
            if let Some(document) = self.ready.pop_front() {
                return Some(Found::Document(document));
            }
        }
    }
}

/// Returns whether a character may separate documents.
fn is_separator(character: char) -> bool {
    is_blank(character) || matches!(character, ',' | ';')
}

#[cfg(test)]
mod tag_tests;
#[cfg(test)]
mod tests;
