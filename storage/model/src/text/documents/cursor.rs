//! Text that comes piece by piece and is read from front to back, with its place in the whole.

/// The buffered input that has not been parsed yet.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    text: String,
    /// Up to where `text` has been read.
    at: usize,
    /// Line ends before that place...
    lines: u64,
    /// ...and bytes since the last one.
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

    /// The line at hand, counted from 1.
    pub(super) fn line(&self) -> u64 {
        self.lines + 1
    }

    /// Bytes of the line that were read.
    pub(super) fn column(&self) -> usize {
        self.column
    }

    /// Reads on to a place between two characters.
    pub(super) fn advance(&mut self, bytes: usize) {
        let read = self.rest().as_bytes().get(..bytes).unwrap_or_default();
        let ends = read.iter().filter(|byte| **byte == b'\n').count() as u64;
        self.column = match read.iter().rposition(|byte| *byte == b'\n') {
            Some(end) => bytes - end - 1,
            None => self.column + bytes,
        };
        self.lines += ends;
        self.at += bytes;
    }

    /// Skips the separators between documents.
    pub(super) fn skip(&mut self, is_between: impl Fn(char) -> bool) {
        let rest = self.rest();
        let left = rest.trim_start_matches(is_between);
        self.advance(rest.len() - left.len());
    }

    /// Passes over lines up to one that may begin a document and is indented by at most `most` bytes. Returns
    /// whether there is one so far.
    pub(super) fn skip_to_begin(&mut self, most: usize, ended: bool) -> bool {
        loop {
            let rest = self.rest();
            let Some(end) = rest.find('\n') else {
                // The line goes on, or is the last one.
                if ended {
                    self.advance(rest.len());
                }
                return false;
            };
            let next = rest.get(end + 1..).unwrap_or_default();
            let begin = next.trim_start_matches([' ', '\t']);
            if matches!(begin, "" | "\"") && !ended {
                return false;
            }
            let begins = begin.starts_with(['{', '[', ']']) || begin.starts_with("\"{");
            let indent = next.len() - begin.len();
            self.advance(end + 1);
            if begins && indent <= most {
                return true;
            }
        }
    }
}
