//! Extracts JSON documents from the body of an import.
//!
//! ```text
//!  bytes ─ UTF-16 is decoded ─► lines ─┬ the first line is a document ─► one document per line, as in `devices.txt`
//!                                      └ otherwise ─► a list, a table, documents over several lines
//! ```

use std::borrow::Cow;

use roost_model::ErrorCode;
use roost_model::text::{self, Decoder, Documents, Found, InvalidDocument, InvalidText};

use super::lines::{Line, Lines, MAX_LINE_BYTES};
use super::options::Options;
use crate::error::ApiError;

/// The number of leading bytes needed to detect UTF-16.
const HEAD_BYTES: usize = 4;

/// An incremental parser that finds documents in a stream of chunks.
#[derive(Debug)]
pub(crate) struct Reader {
    encoding: Encoding,
    lines: Lines,
    /// The number of the last complete line.
    line: u64,
    format: Format,
}

/// The content of one line.
#[derive(Debug)]
pub(crate) struct Item {
    pub(crate) line: u64,
    pub(crate) content: Content,
    /// Whether it is a row of a table.
    pub(crate) is_row: bool,
    /// Says why a cell of the row may have been misread.
    pub(crate) warning: Option<String>,
}

#[derive(Debug)]
pub(crate) enum Content {
    /// A blank line, or the continuation of a document that was reported with an earlier line.
    Empty,
    Document(String),
    Invalid(ApiError),
}

#[derive(Debug)]
enum Encoding {
    /// Not detected yet. Holds the bytes received so far.
    Unknown(Vec<u8>),
    /// UTF-8. Invalid bytes are reported line by line.
    Utf8,
    Utf16(Decoder),
}

#[derive(Debug)]
enum Format {
    /// Not detected yet. Holds the chosen id column, in case it is a table.
    Unknown(Option<String>),
    /// One document per line.
    Lines,
    /// Documents in any layout. Holds their parser and the number of lines that precede the first document.
    FreeForm(Box<Documents>, u64),
    /// The rest of the input cannot be parsed.
    Failed,
}

// === impl Reader ===

impl Reader {
    /// Creates a reader that numbers lines from `first_line`.
    pub(crate) fn new(first_line: u64) -> Self {
        Reader {
            encoding: Encoding::Unknown(Vec::new()),
            lines: Lines::new(MAX_LINE_BYTES),
            line: first_line.saturating_sub(1),
            format: Format::Unknown(None),
        }
    }

    /// Creates a reader for the body of an import request.
    pub(super) fn for_request(options: &Options) -> Self {
        Reader {
            format: Format::Unknown(options.id_column.clone()),
            ..Self::new(options.first_line)
        }
    }

    /// Creates a reader for one document on each line, of at most `limit` bytes.
    pub(crate) fn line_delimited(limit: usize) -> Self {
        Reader {
            lines: Lines::new(limit),
            format: Format::Lines,
            ..Self::new(1)
        }
    }

    /// Consumes bytes, and returns the items that they complete.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Vec<Item> {
        let decoded = self.encoding.decode(bytes);
        self.split_lines(decoded)
    }

    /// Returns the items after the last line break.
    pub(crate) fn end(mut self) -> Vec<Item> {
        let decoded = self.encoding.finish();
        let mut items = self.split_lines(decoded.map(Cow::Owned));
        if let Some(line) = self.lines.last() {
            self.line = self.line.saturating_add(1);
            self.format.read(self.line, line, &mut items);
        }
        self.format.end(&mut items);
        items.push(Item::new(self.line, Content::Empty));
        items
    }

    fn split_lines(&mut self, decoded: Result<Cow<'_, [u8]>, InvalidText>) -> Vec<Item> {
        let mut items = Vec::new();
        match decoded {
            Ok(bytes) => {
                let mut rest = &*bytes;
                while let Some(line) = self.lines.next(&mut rest) {
                    self.line = self.line.saturating_add(1);
                    self.format.read(self.line, line, &mut items);
                }
            }
            Err(error) if !matches!(self.format, Format::Failed) => {
                let line = self.line.saturating_add(1);
                self.format = Format::Failed;
                items.push(Item::invalid(line, ApiError::malformed(error.to_string())));
            }
            Err(_) => {}
        }
        items
    }
}

// === impl Item ===

impl Item {
    fn new(line: u64, content: Content) -> Self {
        Item {
            line,
            content,
            is_row: false,
            warning: None,
        }
    }

    fn invalid(line: u64, error: ApiError) -> Self {
        Self::new(line, Content::Invalid(error))
    }
}

// === impl Encoding ===

impl Encoding {
    fn decode<'a>(&mut self, bytes: &'a [u8]) -> Result<Cow<'a, [u8]>, InvalidText> {
        match self {
            Encoding::Utf8 => Ok(bytes.into()),
            Encoding::Utf16(decoder) => {
                let mut text = String::new();
                decoder.push(bytes, &mut text)?;
                Ok(text.into_bytes().into())
            }
            Encoding::Unknown(head) => {
                head.extend_from_slice(bytes);
                if head.len() < HEAD_BYTES {
                    return Ok(Cow::default());
                }
                let head = std::mem::take(head);
                if is_utf16(&head) {
                    *self = Encoding::Utf16(Decoder::default());
                    let text = self.decode(&head)?;
                    return Ok(text.into_owned().into());
                }
                *self = Encoding::Utf8;
                Ok(head.into())
            }
        }
    }

    fn finish(&mut self) -> Result<Vec<u8>, InvalidText> {
        match std::mem::replace(self, Encoding::Utf8) {
            Encoding::Utf8 => Ok(Vec::new()),
            Encoding::Unknown(head) => Ok(head),
            Encoding::Utf16(decoder) => {
                let mut text = String::new();
                decoder.finish(&mut text)?;
                Ok(text.into_bytes())
            }
        }
    }
}

/// Detects UTF-16 by its byte order mark or by zero bytes, which JSON in UTF-8 never has.
fn is_utf16(head: &[u8]) -> bool {
    head.starts_with(b"\xff\xfe")
        || head.starts_with(b"\xfe\xff")
        || head[..HEAD_BYTES].contains(&0)
}

// === impl Format ===

impl Format {
    fn read(&mut self, number: u64, line: Line<'_>, items: &mut Vec<Item>) {
        let text = match line {
            Line::Text(bytes) => match std::str::from_utf8(bytes) {
                Ok(text) => text,
                Err(_) => {
                    items.push(Item::invalid(number, encoding_error(number, bytes)));
                    ""
                }
            },
            Line::TooLong(limit) => {
                let text = format!("the line exceeds the limit of {limit} bytes");
                let error = ApiError::new(ErrorCode::MessageTooLarge, text);
                items.push(Item::invalid(number, error));
                ""
            }
        };
        let trimmed = text.trim_matches(text::is_blank);
        if let Format::Unknown(id_column) = self
            && !trimmed.is_empty()
        {
            let id_column = id_column.take();
            let document = text::document(trimmed);
            *self = match document {
                Ok(document) if document.get().starts_with('{') => Format::Lines,
                _ => Format::FreeForm(
                    Box::new(Documents::of_devices(id_column)),
                    number.saturating_sub(1),
                ),
            };
        }
        match self {
            Format::FreeForm(documents, line_offset) => {
                documents.push(text);
                documents.push("\n");
                if let Some(error) = drain_documents(documents, *line_offset, items) {
                    *self = Format::Failed;
                    items.push(Item::invalid(number, error));
                }
            }
            Format::Lines | Format::Unknown(_) | Format::Failed => {
                let content = match self {
                    Format::Lines if !trimmed.is_empty() => parse_line(trimmed),
                    _ => Content::Empty,
                };
                items.push(Item::new(number, content));
            }
        }
    }

    fn end(&mut self, items: &mut Vec<Item>) {
        if let Format::FreeForm(documents, line_offset) = self {
            documents.end();
            if let Some(error) = drain_documents(documents, *line_offset, items) {
                let line = items.last().map_or(*line_offset, |item| item.line);
                items.push(Item::invalid(line, error));
            }
        }
    }
}

/// Returns the parse error of `text`, or `None` if it is a valid document.
pub(super) fn parse_error(text: &str) -> Option<ApiError> {
    text::document(text).err().map(|fault| malformed(&fault))
}

fn malformed(fault: &InvalidDocument) -> ApiError {
    ApiError::malformed(fault.within_line())
}

/// Returns the document of a line, which a spreadsheet may have put into quotes.
fn parse_line(line: &str) -> Content {
    if line.starts_with('{') {
        return Content::Document(line.to_owned());
    }
    match text::document(line) {
        Ok(document) => Content::Document(document.get().to_owned()),
        Err(fault) => Content::Invalid(malformed(&fault)),
    }
}

/// Moves the complete documents to `items`. Returns an error if the rest of the input cannot be parsed.
fn drain_documents(
    documents: &mut Documents,
    line_offset: u64,
    items: &mut Vec<Item>,
) -> Option<ApiError> {
    loop {
        match documents.next_found() {
            Ok(None) => return None,
            Ok(Some(Found::Document(document))) => items.push(Item {
                line: line_offset.saturating_add(document.line),
                content: Content::Document(document.text),
                is_row: documents.is_table(),
                warning: document.warning,
            }),
            Ok(Some(Found::Fault(fault))) => {
                let line = line_offset.saturating_add(fault.line);
                items.push(Item::invalid(line, malformed(&fault)));
            }
            Err(error) => return Some(ApiError::malformed(documents.explain(&error))),
        }
    }
}

fn encoding_error(line: u64, bytes: &[u8]) -> ApiError {
    let error = match text::decode(bytes) {
        Err(InvalidText::Binary(what)) => InvalidText::Binary(what),
        _ => InvalidText::NotUtf8 { line },
    };
    ApiError::malformed(error.to_string())
}

#[cfg(test)]
mod tests;
