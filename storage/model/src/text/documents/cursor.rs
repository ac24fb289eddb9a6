//! A forward-only cursor over streamed text that tracks line and column.

/// The buffered input that has not been parsed yet.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    text: String,
    /// The read offset in `text`.
    at: usize,
    /// Newlines consumed so far.
    lines: u64,
    /// Bytes consumed since the last newline.
    column: usize,
}

impl Cursor {
    pub(super) fn push(&mut self, text: &str) {
        self.text.drain(..self.at);
        self.at = 0;
        self.text.push_str(text);
    }

    pub(super) fn rest(&self) -> &str {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// Returns the current 1-based line.
    pub(super) fn line(&self) -> u64 {
        self.lines + 1
    }

    /// Returns the byte offset in the current line.
    pub(super) fn column(&self) -> usize {
        self.column
    }

    /// Consumes `bytes` bytes, which must end on a character boundary.
    pub(super) fn advance(&mut self, bytes: usize) {
        let read = self.rest().as_bytes().get(..bytes).unwrap_or_default();
        let newlines = read.iter().filter(|byte| **byte == b'\n').count() as u64;
        self.column = match read.iter().rposition(|byte| *byte == b'\n') {
            Some(end) => bytes - end - 1,
            None => self.column + bytes,
        };
        self.lines += newlines;
        self.at += bytes;
    }

    /// Skips the separators between documents.
    pub(super) fn skip(&mut self, is_separator: impl Fn(char) -> bool) {
        let rest = self.rest();
        let left = rest.trim_start_matches(is_separator);
        self.advance(rest.len() - left.len());
    }

    /// Skips to a line that may start a document and is indented by at most `max_indent` bytes. Returns whether one was
    /// found.
    pub(super) fn skip_to_next_document(&mut self, max_indent: usize, ended: bool) -> bool {
        loop {
            let rest = self.rest();
            let Some(end) = rest.find('\n') else {
                // The line is incomplete, or is the last one.
                if ended {
                    self.advance(rest.len());
                }
                return false;
            };
            let next = rest.get(end + 1..).unwrap_or_default();
            let trimmed = next.trim_start_matches([' ', '\t']);
            if matches!(trimmed, "" | "\"") && !ended {
                return false;
            }
            let starts_document =
                trimmed.starts_with(['{', '[', ']']) || trimmed.starts_with("\"{");
            let indent = next.len() - trimmed.len();
            self.advance(end + 1);
            if starts_document && indent <= max_indent {
                return true;
            }
        }
    }
}
