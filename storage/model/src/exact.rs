//! Detects JSON integers that would lose precision when parsed.
//!
//! Parsers round an integer that exceeds 64 bits to the nearest double. That is fine for a measurement, but corrupts an
//! identifier such as a 20-digit SIM card number.

use thiserror::Error;

use crate::excerpt::shorten;
use crate::limits::{MAX_TWIN_INTEGER, MIN_TWIN_INTEGER};

/// The number of decimal digits that a double always preserves.
const EXACT_DIGITS: usize = 15;
/// The maximum length of a number quoted in an error.
const MAX_QUOTED_BYTES: usize = 48;

/// An integer that would lose precision.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "`{path}` is an integer outside of {MIN_TWIN_INTEGER} to {MAX_TWIN_INTEGER}: write {number} as a string, in quotes"
)]
pub struct InexactInteger {
    /// The dot-separated path to the number.
    pub path: String,
    /// The number as written, truncated if very long.
    pub number: String,
}

/// Checks that every integer in `json` parses without loss. Call this before parsing user input that will be stored,
/// such as twins or settings, because parsing discards the original digits. Input that is forwarded verbatim, such as
/// messages and method payloads, needs no check.
///
/// Integers must fit into 64 bits. `1e30` is accepted, but `12345678901234567890.0` is not. Other numbers have double
/// precision. Invalid JSON is left to the parser.
///
/// # Errors
/// Returns an error for the first integer that would lose precision, with its path.
///
/// ```
/// # use roost_model::exact::check_integers;
/// let refused = check_integers(br#"{"tags":{"iccid":89490200001234567890}}"#).unwrap_err();
/// assert_eq!(refused.path, "tags.iccid");
/// ```
pub fn check_integers(json: &[u8]) -> Result<(), InexactInteger> {
    let mut at = 0;
    while let Some(byte) = json.get(at) {
        let end = match byte {
            b'"' => end_of_string(json, at),
            b'-' | b'0'..=b'9' => end_of_number(json, at),
            _ => at + 1,
        };
        if end - at > EXACT_DIGITS && *byte != b'"' {
            let number = String::from_utf8_lossy(&json[at..end]);
            if loses_digits(&number) {
                return Err(InexactInteger {
                    path: path_to(json, at),
                    number: shorten(&number, MAX_QUOTED_BYTES).to_owned(),
                });
            }
        }
        at = end;
    }
    Ok(())
}

/// Returns the offset just past the string that starts at `from`.
fn end_of_string(json: &[u8], from: usize) -> usize {
    let mut at = from + 1;
    while let Some(byte) = json.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    json.len()
}

fn end_of_number(json: &[u8], from: usize) -> usize {
    let is_number_byte = |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
    let length = json[from..].iter().take_while(|byte| is_number_byte(byte));
    from + length.count()
}

/// Returns whether `number` is an integer that parsing would change.
fn loses_digits(number: &str) -> bool {
    if !number.contains(['.', 'e', 'E']) {
        return number.parse::<i64>().is_err();
    }
    let Some(original) = Decimal::of(number).filter(|original| original.exponent >= 0) else {
        return false;
    };
    // Every parser rejects a number that overflows a double.
    let parsed = number
        .parse::<f64>()
        .ok()
        .filter(|parsed| parsed.is_finite());
    parsed.is_some_and(|parsed| Decimal::of(&format!("{parsed:e}")) != Some(original))
}

/// A number as its significant digits times a power of ten.
#[derive(Debug, PartialEq, Eq)]
struct Decimal {
    digits: String,
    exponent: i64,
}

impl Decimal {
    /// Returns `None` for zero, and for text that is not a number.
    fn of(number: &str) -> Option<Self> {
        let number = number.trim_start_matches('-');
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = format!("{whole}{fraction}");
        let digits = all.trim_end_matches('0');
        let shift = all.len() as i64 - digits.len() as i64 - fraction.len() as i64;
        let digits = digits.trim_start_matches('0').to_owned();
        let exponent = exponent.parse::<i64>().ok()?.checked_add(shift)?;
        (!digits.is_empty()).then_some(Self { digits, exponent })
    }
}

/// Returns the dot-separated path to the value at a byte offset.
fn path_to(json: &[u8], offset: usize) -> String {
    let mut key_stack: Vec<Option<String>> = Vec::new();
    let mut at = 0;
    while at < offset {
        let end = match json[at] {
            b'"' => end_of_string(json, at),
            _ => at + 1,
        };
        match json[at] {
            b'{' | b'[' => key_stack.push(None),
            b'}' | b']' => drop(key_stack.pop()),
            b'"' => {
                let next_byte = json[end..].iter().find(|byte| !byte.is_ascii_whitespace());
                if let (Some(b':'), Some(key)) = (next_byte, key_stack.last_mut()) {
                    *key = serde_json::from_slice(&json[at..end]).ok();
                }
            }
            _ => {}
        }
        at = end;
    }
    let keys: Vec<String> = key_stack.into_iter().flatten().collect();
    if keys.is_empty() {
        "the value".to_owned()
    } else {
        keys.join(".")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn path(json: &str) -> Option<String> {
        let checked = check_integers(json.as_bytes());
        checked.err().map(|error| error.path)
    }

    #[test]
    fn an_inexact_integer_is_reported_with_its_path() {
        for (json, expected) in [
            (r#"{"tags":{"iccid":89490200001234567890}}"#, "tags.iccid"),
            (r#"{"a":{"b":1},"c":[1,{"d":-9223372036854775809}]}"#, "c.d"),
            (
                r#"{"a" : "x\"{", "b\u0041" : 100000000000000000000 }"#,
                "bA",
            ),
            (r#"{"a":[[],[12345678901234567890.0]]}"#, "a"),
            (r#"{"a":1234567890123456789e3}"#, "a"),
            ("18446744073709551616", "the value"),
        ] {
            assert_eq!(path(json).as_deref(), Some(expected), "{json}");
        }
    }

    #[test]
    fn other_numbers_and_strings_are_accepted() {
        for json in [
            r#"{"a":9223372036854775807,"b":-9223372036854775808}"#,
            r#"{"a":"89490200001234567890","89490200001234567890":1}"#,
            r#"{"a":1e30,"b":6.02214076e+23,"c":1.7976931348623157e308}"#,
            r#"{"a":3.14159265358979323846264338,"b":0.00000000000000000000001}"#,
            r#"{"a":1000000000000000000000.0,"b":-0.0000000000000000000}"#,
            r#"{"a":1e999999999999999999999}"#,
            r#"{"a":"open \"#,
            "",
        ] {
            assert_eq!(path(json), None, "{json}");
        }
    }

    #[test]
    fn the_error_suggests_quoting_the_number() {
        let error = check_integers(br#"{"a":89490200001234567890}"#).unwrap_err();
        assert_eq!(
            error.to_string(),
            "`a` is an integer outside of -4503599627370496 to 4503599627370495: \
             write 89490200001234567890 as a string, in quotes"
        );
    }

    proptest! {
        #[test]
        fn arbitrary_text_never_panics(text in "[{}\\[\\]\":,\\\\a0-9.eE+-]{0,60}") {
            let _ = check_integers(text.as_bytes());
        }

        #[test]
        fn doubles_round_trip(value in prop::num::f64::NORMAL) {
            let text = serde_json::to_string(&value).unwrap();
            prop_assert_eq!(check_integers(text.as_bytes()), Ok(()));
            let read: f64 = serde_json::from_str(&text).unwrap();
            prop_assert_eq!(read, value);
        }
    }
}
