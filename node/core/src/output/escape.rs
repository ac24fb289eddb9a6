//! Escapes untrusted text from devices, back ends, certificates or the hub for display.
//!
//! Terminal control characters are escaped, in plain text as `\u{1b}`. In JSON they become `\u001b`, which is the same
//! value, so that documents are written in one way for terminals, pipes and files.

use std::borrow::Cow;
use std::io::{self, Write};

use serde::Serialize;
use serde_json::Value;

/// Returns whether a terminal interprets a character instead of showing it: control characters (C0, DEL, C1), line and
/// paragraph separators, and bidirectional controls (Bidi_Control in Unicode's PropList.txt).
fn needs_escape(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        )
}

/// Escapes text for a single line, including its line breaks.
pub fn one_line(text: &str) -> Cow<'_, str> {
    escape(text, needs_escape, |character| {
        character.escape_default().to_string()
    })
}

/// Formats a JSON value for one line: a string without quotes, nothing for null, and anything else as JSON.
pub fn value_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => one_line(text).into_owned(),
        other => one_line(&other.to_string()).into_owned(),
    }
}

/// Escapes multi-line text, keeping line feeds and tabs.
pub fn lines(text: &str) -> Cow<'_, str> {
    let needs_escape = |character| needs_escape(character) && !matches!(character, '\n' | '\t');
    escape(text, needs_escape, |character| {
        character.escape_default().to_string()
    })
}

/// Serializes a document as escaped JSON on one line.
///
/// # Errors
/// The document cannot be serialized.
pub fn json(document: &impl Serialize) -> serde_json::Result<String> {
    let text = serde_json::to_string(document)?;
    if is_printable_ascii(&text) {
        return Ok(text);
    }
    // Raw JSON values may have line breaks between their fields.
    Ok(escape_json(&text).replace(['\n', '\r', '\t'], " "))
}

/// Serializes a document as escaped, indented JSON.
///
/// # Errors
/// The document cannot be serialized.
pub fn pretty_json(document: &impl Serialize) -> serde_json::Result<String> {
    let text = serde_json::to_string_pretty(document)?;
    Ok(escape_json(&text).into_owned())
}

/// Escapes JSON without changing its value. White space is kept: in strings it is already escaped (RFC 8259 §7).
fn escape_json(text: &str) -> Cow<'_, str> {
    let needs_escape =
        |character| needs_escape(character) && !matches!(character, '\n' | '\r' | '\t');
    escape(text, needs_escape, |character| {
        // None of these characters needs a pair of surrogates.
        format!("\\u{:04x}", u32::from(character))
    })
}

fn escape(
    text: &str,
    is_escaped: impl Fn(char) -> bool,
    escaped: impl Fn(char) -> String,
) -> Cow<'_, str> {
    if is_printable_ascii(text) || !text.contains(&is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut output = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        if is_escaped(character) {
            output.push_str(&escaped(character));
        } else {
            output.push(character);
        }
    }
    Cow::Owned(output)
}

/// Checks eight bytes at a time, because nearly all output is such text.
fn is_printable_ascii(text: &str) -> bool {
    const EACH: u64 = u64::from_ne_bytes([1; 8]);
    let (words, rest) = text.as_bytes().as_chunks();
    for word in words {
        let word = u64::from_ne_bytes(*word);
        // The top bit is then set in a byte below the space, in DEL, and outside ASCII.
        if (word.wrapping_sub(0x20 * EACH) | word.wrapping_add(EACH) | word) & (0x80 * EACH) != 0 {
            return false;
        }
    }
    rest.iter().all(|byte| matches!(byte, b' '..=b'~'))
}

/// A writer that escapes newline-delimited JSON, since it may be read on a terminal.
#[derive(Debug)]
pub struct JsonLines<W> {
    out: W,
    /// The line that is not complete yet.
    line: Vec<u8>,
}

impl<W: Write> JsonLines<W> {
    pub fn new(out: W) -> Self {
        Self {
            out,
            line: Vec::new(),
        }
    }

    fn write_escaped(&mut self, bytes: &[u8]) -> io::Result<()> {
        let text = String::from_utf8_lossy(bytes);
        self.out.write_all(escape_json(&text).as_bytes())
    }
}

impl<W: Write> Write for JsonLines<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(end) = bytes.iter().rposition(|byte| *byte == b'\n') else {
            self.line.extend_from_slice(bytes);
            return Ok(bytes.len());
        };
        let (whole, rest) = bytes.split_at(end + 1);
        let mut lines = std::mem::replace(&mut self.line, rest.to_vec());
        lines.extend_from_slice(whole);
        self.write_escaped(&lines)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let rest = std::mem::take(&mut self.line);
        self.write_escaped(&rest)?;
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json as value;
    use serde_json::value::RawValue;

    use super::*;

    /// One control character of each kind, separated by letters.
    const CONTROLS: &str =
        "a\u{1b}[2Jb\u{7f}c\u{9b}31md\u{61c}e\u{200e}f\u{202e}g\u{2066}h\u{2069}i\u{2028}j";

    #[test]
    fn plain_text_escapes_control_characters() {
        let output =
            r"a\u{1b}[2Jb\u{7f}c\u{9b}31md\u{61c}e\u{200e}f\u{202e}g\u{2066}h\u{2069}i\u{2028}j";
        assert_eq!(one_line(CONTROLS), output);
        assert_eq!(lines(CONTROLS), output);
        assert_eq!(one_line("a\n\tb\r"), r"a\n\tb\r");
        assert_eq!(lines("a\n\tb\r"), "a\n\tb\\r");
    }

    #[test]
    fn each_character_is_classified_at_each_position() {
        for character in '\0'..'\u{100}' {
            for position in 0..20 {
                let mut text = " ~".repeat(10);
                text.insert(position, character);
                assert_eq!(
                    is_printable_ascii(&text),
                    matches!(character, ' '..='~'),
                    "{text:?}"
                );
            }
        }
    }

    #[test]
    fn value_text_formats_numbers_strings_null_and_arrays() {
        let values = [value!(1), value!("a\nb"), value!(null), value!(["x"])];
        assert_eq!(
            values.each_ref().map(value_text),
            ["1", r"a\nb", "", r#"["x"]"#]
        );
    }

    #[test]
    fn text_of_any_script_stays_as_it_is() {
        // The Persian word and the family emoji contain joiners.
        for text in [
            "Köln",
            "שלום",
            "می\u{200c}خواهم",
            "👨\u{200d}👩\u{200d}👧",
            "C:\\temp",
        ] {
            assert!(matches!(one_line(text), Cow::Borrowed(same) if same == text));
        }
    }

    #[test]
    fn json_keeps_its_value_and_its_lines() {
        let document = value!({ CONTROLS: [CONTROLS, "a\nb"], "number": 1 });
        for text in [json(&document).unwrap(), pretty_json(&document).unwrap()] {
            assert!(
                !text.contains(|char| needs_escape(char) && char != '\n'),
                "{text}"
            );
            assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), document);
        }
        assert_eq!(json(&value!({"a": "\u{9b}"})).unwrap(), r#"{"a":"\u009b"}"#);
        let pretty = pretty_json(&value!({"a": 1})).unwrap();
        assert_eq!(pretty, "{\n  \"a\": 1\n}");
    }

    #[test]
    fn raw_json_stays_on_one_line() {
        let raw = RawValue::from_string("{\"a\":\r\n1,\t\"b\":\"\u{202e}\"}".to_owned()).unwrap();
        assert_eq!(json(&raw).unwrap(), r#"{"a":  1, "b":"\u202e"}"#);
    }

    #[test]
    fn output_does_not_depend_on_chunk_boundaries() {
        let lines = "{\"a\":\"\u{9b}\u{202e}ö\"}\r\n{\"b\":1}\r\n\"\u{7f}";
        let expected = "{\"a\":\"\\u009b\\u202eö\"}\r\n{\"b\":1}\r\n\"\\u007f";
        for size in 1..=lines.len() {
            let mut stream = JsonLines::new(Vec::new());
            for piece in lines.as_bytes().chunks(size) {
                stream.write_all(piece).unwrap();
            }
            stream.flush().unwrap();
            assert_eq!(String::from_utf8(stream.out).unwrap(), expected, "{size}");
        }
    }
}
