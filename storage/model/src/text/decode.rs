//! From bytes to text, whatever the editor or shell that saved them.

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use thiserror::Error;

/// Bytes needed to detect an encoding: two characters of UTF-16.
const HEAD_BYTES: usize = 4;

/// Why bytes are not text that can be read. Lines are counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidText {
    /// Windows calls its one-byte encodings ANSI; they have no mark, and cannot be told apart.
    #[error(
        "line {line} is not UTF-8 but probably ANSI (Windows-1252): save the file as UTF-8, or convert it with `iconv -f WINDOWS-1252 -t UTF-8`"
    )]
    NotUtf8 {
        /// The line with the first such byte.
        line: u64,
    },
    #[error("line {line} is damaged: the text begins as UTF-16 and does not go on so")]
    NotUtf16 {
        /// The line with the first such character.
        line: u64,
    },
    #[error("this is {0}, not text")]
    Binary(&'static str),
}

/// Turns bytes into text piece by piece.
///
/// Reads UTF-8 and UTF-16, with a byte order mark or without. Lines end with `\n` in what comes out;
/// byte order marks at the begin, and zero bytes that fill up a block at the end, are left out.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The first bytes, until there are enough to detect the encoding.
    head: Vec<u8>,
    begun: Option<Begun>,
}

#[derive(Debug)]
struct Begun {
    decoder: encoding_rs::Decoder,
    /// Lines that ended so far.
    lines: u64,
    /// Nothing but marks has come.
    at_start: bool,
    /// The last character was a carriage return: a line feed behind it belongs to it.
    after_return: bool,
    /// Zero characters came last.
    padding: bool,
}

/// The text of bytes that are there as a whole.
///
/// # Errors
/// The bytes are not text, or their encoding cannot be detected.
pub fn decode(bytes: &[u8]) -> Result<String, InvalidText> {
    let (mut decoder, mut text) = (Decoder::default(), String::new());
    decoder.push(bytes, &mut text)?;
    decoder.finish(&mut text)?;
    Ok(text)
}

// === impl Decoder ===

impl Decoder {
    /// Appends the text of further bytes to `out`.
    ///
    /// # Errors
    /// As for [`decode`]. The decoder is of no use afterwards.
    pub fn push(&mut self, bytes: &[u8], out: &mut String) -> Result<(), InvalidText> {
        if let Some(begun) = &mut self.begun {
            return begun.push(bytes, false, out);
        }
        self.head.extend_from_slice(bytes);
        if self.head.len() < HEAD_BYTES {
            return Ok(());
        }
        self.begin(false, out)
    }

    /// Appends the buffered rest at the end of the input.
    ///
    /// # Errors
    /// The last character is not whole, or as for [`decode`].
    pub fn finish(mut self, out: &mut String) -> Result<(), InvalidText> {
        match &mut self.begun {
            Some(begun) => begun.push(&[], true, out),
            None => self.begin(true, out),
        }
    }

    fn begin(&mut self, last: bool, out: &mut String) -> Result<(), InvalidText> {
        let head = std::mem::take(&mut self.head);
        let begun = self.begun.insert(Begun {
            decoder: encoding_of(&head)?.new_decoder_without_bom_handling(),
            lines: 0,
            at_start: true,
            after_return: false,
            padding: false,
        });
        begun.push(&head, last, out)
    }
}

/// JSON, TOML, PEM and tables begin with two ASCII characters; in UTF-16 each has a zero byte.
fn encoding_of(head: &[u8]) -> Result<&'static Encoding, InvalidText> {
    let binary = |what| Err(InvalidText::Binary(what));
    match head {
        [b'P', b'K', 3, 4, ..] => binary("a ZIP archive or an Excel workbook"),
        [0x1f, 0x8b, ..] => binary("compressed with gzip"),
        [0xff, 0xfe, ..] => Ok(UTF_16LE),
        [0xfe, 0xff, ..] => Ok(UTF_16BE),
        [1..=0xff, 0, 1..=0xff, 0, ..] => Ok(UTF_16LE),
        [0, 1..=0xff, 0, 1..=0xff, ..] => Ok(UTF_16BE),
        _ => Ok(UTF_8),
    }
}

// === impl Begun ===

impl Begun {
    fn push(&mut self, mut bytes: &[u8], last: bool, out: &mut String) -> Result<(), InvalidText> {
        let from = out.len();
        loop {
            let room = self
                .decoder
                .max_utf8_buffer_length_without_replacement(bytes.len());
            out.reserve(room.unwrap_or(bytes.len()));
            let (result, read) = self
                .decoder
                .decode_to_string_without_replacement(bytes, out, last);
            bytes = bytes.get(read..).unwrap_or_default();
            match result {
                DecoderResult::InputEmpty => break,
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(..) => {
                    self.tidy(from, out);
                    let line = self.lines + 1;
                    return Err(if self.decoder.encoding() == UTF_8 {
                        InvalidText::NotUtf8 { line }
                    } else {
                        InvalidText::NotUtf16 { line }
                    });
                }
            }
        }
        self.tidy(from, out);
        Ok(())
    }

    /// Takes marks, padding and carriage returns out of the appended text, and counts its lines.
    fn tidy(&mut self, from: usize, out: &mut String) {
        let new = &out[from..];
        let marked = self.at_start && new.starts_with('\u{feff}');
        let plain = !marked && !self.after_return && !self.padding && !new.contains(['\r', '\0']);
        if !plain {
            let new = out.split_off(from);
            self.rewrite(&new, out);
        }
        self.at_start &= out.len() == from && !self.padding;
        let ends = out.as_bytes()[from..].iter().filter(|byte| **byte == b'\n');
        self.lines += ends.count() as u64;
    }

    fn rewrite(&mut self, new: &str, out: &mut String) {
        let mut rest = new;
        if self.at_start {
            rest = rest.trim_start_matches('\u{feff}');
        }
        while !rest.is_empty() {
            if std::mem::take(&mut self.after_return) {
                rest = rest.strip_prefix('\n').unwrap_or(rest);
            }
            let end = rest.find(['\r', '\0']).unwrap_or(rest.len());
            let (text, special) = rest.split_at(end);
            if !text.is_empty() {
                // Zero characters with text behind them are no padding; one says as much as many.
                if std::mem::take(&mut self.padding) {
                    out.push('\0');
                }
                out.push_str(text);
            }
            if special.starts_with('\r') {
                out.push('\n');
                self.after_return = true;
            } else if special.starts_with('\0') {
                self.padding = true;
            }
            rest = special.get(1..).unwrap_or_default();
        }
    }
}

#[cfg(test)]
mod tests;
