//! Encoding detection and decoding of text.

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use thiserror::Error;

/// Bytes needed to detect an encoding: two characters of UTF-16.
const HEAD_BYTES: usize = 4;

/// A text decoding error. Lines are 1-based.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidText {
    /// Windows calls its single-byte encodings ANSI. They have no byte order mark and cannot be distinguished.
    #[error(
        "line {line} is not UTF-8 but probably ANSI (Windows-1252): save the file as UTF-8 (in Excel, \"CSV UTF-8\"), or convert it with `iconv -f WINDOWS-1252 -t UTF-8`"
    )]
    NotUtf8 {
        /// The line with the first such byte.
        line: u64,
    },
    #[error("line {line} is damaged: invalid UTF-16")]
    NotUtf16 {
        /// The line with the first such character.
        line: u64,
    },
    #[error("this is {0}, not text")]
    Binary(&'static str),
}

/// A streaming text decoder.
///
/// Accepts UTF-8 and UTF-16, with or without a byte order mark. Normalizes line endings to `\n`, and strips leading
/// byte order marks and trailing NUL padding.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The first bytes, until there are enough to detect the encoding.
    head: Vec<u8>,
    active: Option<ActiveDecoder>,
}

#[derive(Debug)]
struct ActiveDecoder {
    decoder: encoding_rs::Decoder,
    /// The number of newlines decoded so far.
    lines: u64,
    /// Only byte order marks have been seen so far.
    at_start: bool,
    /// The last character was a carriage return, so a following line feed is skipped.
    after_cr: bool,
    /// The input so far ends in NULs.
    padding: bool,
}

/// Decodes a complete input.
///
/// # Errors
/// Fails if the bytes are not text, or their encoding cannot be detected.
pub fn decode(bytes: &[u8]) -> Result<String, InvalidText> {
    let mut decoder = Decoder::default();
    let mut text = String::new();
    decoder.push(bytes, &mut text)?;
    decoder.finish(&mut text)?;
    Ok(text)
}

// === impl Decoder ===

impl Decoder {
    /// Decodes the next chunk into `out`.
    ///
    /// # Errors
    /// Fails like [`decode`], after which the decoder must not be used.
    pub fn push(&mut self, bytes: &[u8], out: &mut String) -> Result<(), InvalidText> {
        if let Some(active) = &mut self.active {
            return active.push(bytes, false, out);
        }
        self.head.extend_from_slice(bytes);
        if self.head.len() < HEAD_BYTES {
            return Ok(());
        }
        self.begin(false, out)
    }

    /// Signals the end of the input, and decodes any buffered bytes into `out`.
    ///
    /// # Errors
    /// Fails like [`decode`], or if the last character is incomplete.
    pub fn finish(mut self, out: &mut String) -> Result<(), InvalidText> {
        match &mut self.active {
            Some(active) => active.push(&[], true, out),
            None => self.begin(true, out),
        }
    }

    fn begin(&mut self, last: bool, out: &mut String) -> Result<(), InvalidText> {
        let head = std::mem::take(&mut self.head);
        let active = self.active.insert(ActiveDecoder {
            decoder: encoding_of(&head)?.new_decoder_without_bom_handling(),
            lines: 0,
            at_start: true,
            after_cr: false,
            padding: false,
        });
        active.push(&head, last, out)
    }
}

/// Detects the encoding. JSON, TOML, PEM and tables begin with two ASCII characters, each with a zero byte in UTF-16.
fn encoding_of(head: &[u8]) -> Result<&'static Encoding, InvalidText> {
    let binary = |description| Err(InvalidText::Binary(description));
    match head {
        [b'P', b'K', 3, 4, ..] => {
            binary(r#"a ZIP archive or an Excel workbook (save a sheet as "CSV UTF-8")"#)
        }
        [0xd0, 0xcf, 0x11, 0xe0, ..] => {
            binary(r#"an old or encrypted Excel workbook (save a sheet as "CSV UTF-8")"#)
        }
        [0x1f, 0x8b, ..] => binary("compressed with gzip"),
        [0xff, 0xfe, ..] => Ok(UTF_16LE),
        [0xfe, 0xff, ..] => Ok(UTF_16BE),
        [1..=0xff, 0, 1..=0xff, 0, ..] => Ok(UTF_16LE),
        [0, 1..=0xff, 0, 1..=0xff, ..] => Ok(UTF_16BE),
        _ => Ok(UTF_8),
    }
}

// === impl ActiveDecoder ===

impl ActiveDecoder {
    fn push(&mut self, mut bytes: &[u8], last: bool, out: &mut String) -> Result<(), InvalidText> {
        let from = out.len();
        loop {
            let capacity = self
                .decoder
                .max_utf8_buffer_length_without_replacement(bytes.len());
            out.reserve(capacity.unwrap_or(bytes.len()));
            let (result, read) = self
                .decoder
                .decode_to_string_without_replacement(bytes, out, last);
            bytes = bytes.get(read..).unwrap_or_default();
            match result {
                DecoderResult::InputEmpty => break,
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(..) => {
                    self.normalize(from, out);
                    let line = self.lines + 1;
                    return Err(if self.decoder.encoding() == UTF_8 {
                        InvalidText::NotUtf8 { line }
                    } else {
                        InvalidText::NotUtf16 { line }
                    });
                }
            }
        }
        self.normalize(from, out);
        Ok(())
    }

    /// Strips byte order marks and padding from `out[from..]`, normalizes its line endings and counts its lines.
    fn normalize(&mut self, from: usize, out: &mut String) {
        let new = &out[from..];
        let has_bom = self.at_start && new.starts_with('\u{feff}');
        let is_clean = !has_bom && !self.after_cr && !self.padding && !new.contains(['\r', '\0']);
        if !is_clean {
            let new = out.split_off(from);
            self.rewrite(&new, out);
        }
        self.at_start &= out.len() == from && !self.padding;
        let newlines = out.as_bytes()[from..].iter().filter(|byte| **byte == b'\n');
        self.lines += newlines.count() as u64;
    }

    fn rewrite(&mut self, new: &str, out: &mut String) {
        let mut rest = new;
        if self.at_start {
            rest = rest.trim_start_matches('\u{feff}');
        }
        while !rest.is_empty() {
            if std::mem::take(&mut self.after_cr) {
                rest = rest.strip_prefix('\n').unwrap_or(rest);
            }
            let end = rest.find(['\r', '\0']).unwrap_or(rest.len());
            let (text, special) = rest.split_at(end);
            if !text.is_empty() {
                // NULs followed by text are not padding; keep one for the whole run.
                if std::mem::take(&mut self.padding) {
                    out.push('\0');
                }
                out.push_str(text);
            }
            if special.starts_with('\r') {
                out.push('\n');
                self.after_cr = true;
            } else if special.starts_with('\0') {
                self.padding = true;
            }
            rest = special.get(1..).unwrap_or_default();
        }
    }
}

#[cfg(test)]
mod tests;
