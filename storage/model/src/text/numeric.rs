//! Recognizes text that looks like a number, to a parser or to a spreadsheet.

/// Spreadsheets show longer numbers rounded, or with an exponent.
const MAX_SHOWN_CHARACTERS: usize = 11;
/// The characters that, with digits, can form a number, an amount, a date or a time.
const NUMERIC_PUNCTUATION: &str = " .,:/-+%()$€£¥";
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// Returns whether `text` is one or more ASCII digits.
pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether a spreadsheet may show something other than `text`.
pub(crate) fn is_changed_by_spreadsheet(text: &str) -> bool {
    let lower = text.trim_ascii().to_ascii_lowercase();
    if text.starts_with('\'') || lower == "true" || lower == "false" {
        return true;
    }
    let is_numeric_word = |word: &str| {
        ["", "e", "am", "pm"].contains(&word)
            || (word.len() >= 3 && MONTHS.iter().any(|month| month.starts_with(word)))
    };
    lower.contains(|c: char| c.is_ascii_digit())
        && lower
            .split(|c: char| c.is_ascii_digit() || NUMERIC_PUNCTUATION.contains(c))
            .all(is_numeric_word)
        && !is_shown_as_written(text)
}

/// Returns whether `text` is a short decimal number without needless zeros.
fn is_shown_as_written(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    // An integer gets a placeholder fraction that passes the checks below.
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, "1"));
    unsigned.len() <= MAX_SHOWN_CHARACTERS
        && is_digits(whole)
        && is_digits(fraction)
        && (whole == "0" || !whole.starts_with('0'))
        && !fraction.ends_with('0')
}
