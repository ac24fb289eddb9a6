//! Splits a stream of byte chunks into lines.

/// The length limit of a line. It is enough for a device with a twin of maximum size, including JSON escapes and
/// metadata.
pub(super) const MAX_LINE_BYTES: usize = 1 << 20;

/// A line splitter that works across chunk boundaries.
#[derive(Debug)]
pub(super) struct Lines {
    /// The maximum length of a line, in bytes.
    limit: usize,
    /// The start of an unterminated line.
    rest: Vec<u8>,
    /// A line reassembled from several chunks.
    assembled: Vec<u8>,
    /// Whether the current line is too long and is being discarded.
    skipping: bool,
}

/// One line, without its line feed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line<'a> {
    Text(&'a [u8]),
    /// The line is longer than this limit.
    TooLong(usize),
}

impl Lines {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            rest: Vec::new(),
            assembled: Vec::new(),
            skipping: false,
        }
    }

    /// Consumes and returns the next complete line of `bytes`. If there is none, buffers the rest and returns `None`.
    pub(super) fn next<'l, 'b: 'l>(&'l mut self, bytes: &mut &'b [u8]) -> Option<Line<'l>> {
        let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
            self.buffer(std::mem::take(bytes));
            return None;
        };
        let (line, rest) = bytes.split_at(end);
        *bytes = rest.get(1..).unwrap_or_default();
        let was_skipping = std::mem::take(&mut self.skipping);
        if was_skipping || self.rest.len() + line.len() > self.limit {
            self.rest.clear();
            return Some(Line::TooLong(self.limit));
        }
        if self.rest.is_empty() {
            return Some(Line::Text(line));
        }
        self.assembled.clear();
        self.assembled.append(&mut self.rest);
        self.assembled.extend_from_slice(line);
        Some(Line::Text(&self.assembled))
    }

    /// Returns the final, unterminated line.
    pub(super) fn last(&self) -> Option<Line<'_>> {
        if self.skipping {
            Some(Line::TooLong(self.limit))
        } else if self.rest.is_empty() {
            None
        } else {
            Some(Line::Text(&self.rest))
        }
    }

    fn buffer(&mut self, bytes: &[u8]) {
        if self.skipping || self.rest.len() + bytes.len() > self.limit {
            self.skipping = true;
            self.rest.clear();
        } else {
            self.rest.extend_from_slice(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn lines(chunks: &[&[u8]]) -> Vec<Option<String>> {
        let to_text = |line: Line<'_>| match line {
            Line::Text(text) => Some(String::from_utf8(text.to_vec()).unwrap()),
            Line::TooLong(_) => None,
        };
        let mut found = Vec::new();
        let mut lines = Lines::new(MAX_LINE_BYTES);
        for chunk in chunks {
            let mut bytes: &[u8] = chunk;
            while let Some(line) = lines.next(&mut bytes) {
                found.push(to_text(line));
            }
        }
        found.extend(lines.last().map(to_text));
        found
    }

    fn texts(texts: &[&str]) -> Vec<Option<String>> {
        texts.iter().map(|text| Some((*text).to_owned())).collect()
    }

    #[test]
    fn the_final_line_feed_is_optional() {
        let bytes = b"{1}\r\n{2}\n\n{3}";
        assert_eq!(lines(&[bytes]), texts(&["{1}\r", "{2}", "", "{3}"]));
        assert_eq!(lines(&[b"{1}\n"]), texts(&["{1}"]));
        assert_eq!(lines(&[]), texts(&[]));
    }

    #[test]
    fn an_overlong_line_is_reported_and_the_next_one_is_read() {
        let longest = vec![b'x'; MAX_LINE_BYTES];
        let longest_text = String::from_utf8(longest.clone()).unwrap();
        let found = lines(&[&longest, b"\n{2}\n"]);
        assert_eq!(found, texts(&[&longest_text, "{2}"]));
        let found = lines(&[&longest, b"x", b"\n{2}\n"]);
        assert_eq!(found, [None, Some("{2}".to_owned())]);
        assert_eq!(lines(&[&longest, b"xx"]), [None]);
    }

    proptest! {
        #[test]
        fn chunk_boundaries_do_not_affect_the_lines(
            text in "[a-c\r\n]{0,60}",
            cuts in prop::collection::vec(0usize..60, 0..5),
        ) {
            let bytes = text.as_bytes();
            let mut cuts: Vec<usize> = cuts.into_iter().map(|at| at.min(bytes.len())).collect();
            cuts.sort_unstable();
            let mut chunks = Vec::new();
            let mut from = 0;
            for cut in cuts.into_iter().chain([bytes.len()]) {
                chunks.push(&bytes[from..cut]);
                from = cut;
            }
            prop_assert_eq!(lines(&chunks), lines(&[bytes]));
        }
    }
}
