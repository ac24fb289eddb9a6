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
/// Accepts UTF-8 and UTF-16, with or without a byte order mark. Normalizes line endings to `\n`.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The first bytes, until there are enough to choose the encoding.
    head: Vec<u8>,
    inner: Option<encoding_rs::Decoder>,
    /// The number of newlines decoded so far.
    lines: u64,
    /// The last character was a carriage return, so a following line feed is skipped.
    after_cr: bool,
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
        self.decode_chunk(bytes, false, out)
    }

    /// Signals the end of the input, and decodes any buffered bytes into `out`.
    ///
    /// # Errors
    /// Fails like [`decode`], or if the last character is incomplete.
    pub fn finish(mut self, out: &mut String) -> Result<(), InvalidText> {
        self.decode_chunk(&[], true, out)
    }

    fn decode_chunk(
        &mut self,
        bytes: &[u8],
        is_last: bool,
        out: &mut String,
    ) -> Result<(), InvalidText> {
        let Some(inner) = &mut self.inner else {
            self.head.extend_from_slice(bytes);
            if self.head.len() < HEAD_BYTES && !is_last {
                return Ok(());
            }
            let head = std::mem::take(&mut self.head);
            self.inner = Some(encoding_of(&head)?.new_decoder());
            return self.decode_chunk(&head, is_last, out);
        };
        let capacity = inner.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text = String::with_capacity(capacity.unwrap_or_default());
        let (result, _) = inner.decode_to_string_without_replacement(bytes, &mut text, is_last);
        let is_utf8 = inner.encoding() == UTF_8;
        self.append(&text, out);
        let line = self.lines + 1;
        match result {
            DecoderResult::InputEmpty => Ok(()),
            _ if is_utf8 => Err(InvalidText::NotUtf8 { line }),
            _ => Err(InvalidText::NotUtf16 { line }),
        }
    }

    /// Appends `text` with normalized line endings, and counts its lines.
    fn append(&mut self, text: &str, out: &mut String) {
        if text.is_empty() {
            return;
        }
        let rest = text
            .strip_prefix('\n')
            .filter(|_| self.after_cr)
            .unwrap_or(text);
        let normalized = rest.replace("\r\n", "\n").replace('\r', "\n");
        self.after_cr = text.ends_with('\r');
        self.lines += normalized.matches('\n').count() as u64;
        out.push_str(&normalized);
    }
}

/// Returns the encoding to use unless there is a byte order mark. JSON, TOML, PEM and tables begin with two ASCII
/// characters, each with a zero byte in UTF-16.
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
        [1..=0xff, 0] | [1..=0xff, 0, 1..=0xff, 0, ..] => Ok(UTF_16LE),
        [0, 1..=0xff, 0, 1..=0xff, ..] => Ok(UTF_16BE),
        _ => Ok(UTF_8),
    }
}

#[cfg(test)]
mod tests;
