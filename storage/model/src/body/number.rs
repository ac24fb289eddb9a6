//! Reads numbers from the values of fields.

use serde_json::Value;

use crate::text::is_digits;

/// From this magnitude on, an `f64` cannot tell neighbouring integers apart.
const MIN_INEXACT: u128 = 1 << f64::MANTISSA_DIGITS;

/// Returns a JSON number, or the number in a string such as `"-21.5"`. A string with an exponent is not a number,
/// because hexadecimal ids such as `"241408E4"` look the same.
pub fn number_in(value: &Value) -> Option<f64> {
    let Value::String(text) = value else {
        return value.as_f64();
    };
    let text = text.trim_ascii();
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, "0"));
    if !is_digits(whole) || !is_digits(fraction) {
        return None;
    }
    text.parse::<f64>().ok().filter(|number| number.is_finite())
}

/// Returns a 64-bit integer that [`number_in`] would round.
pub(crate) fn large_integer_in(value: &Value) -> Option<i128> {
    let integer = match value {
        Value::Number(number) => number.as_i128()?,
        Value::String(text) => text.trim_ascii().parse::<i128>().ok()?,
        _ => return None,
    };
    let has_64_bits = (i128::from(i64::MIN)..=i128::from(u64::MAX)).contains(&integer);
    (has_64_bits && integer.unsigned_abs() >= MIN_INEXACT).then_some(integer)
}

/// Replaces the words that C, Python and JavaScript print for numbers that JSON lacks by `null`, except in strings.
pub(super) fn replace_non_finite(mut json: &[u8]) -> Vec<u8> {
    let mut replaced = Vec::with_capacity(json.len());
    let mut is_in_string = false;
    while let [first, rest @ ..] = json {
        let unsigned = if b"+-".contains(first) { rest } else { json };
        let after_word = ["nan", "infinity", "inf"].iter().find_map(|word| {
            let (start, after) = unsigned.split_at_checked(word.len())?;
            (!is_in_string && start.eq_ignore_ascii_case(word.as_bytes())).then_some(after)
        });
        let length = if *first == b'\\' {
            json.len().min(2)
        } else {
            1
        };
        let (kept, after) =
            after_word.map_or(json.split_at(length), |after| (b"null".as_slice(), after));
        is_in_string ^= *first == b'"';
        replaced.extend_from_slice(kept);
        json = after;
    }
    replaced
}
