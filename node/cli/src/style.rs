//! Formats times, counts, sizes and documents for a terminal.
//!
//! Scripts parse piped output, so these functions keep a stable format when the output is not a terminal.

use std::fmt::Display;
use std::io::{self, IsTerminal as _};

use roost::clock;
use roost::output::{Table, one_line, pretty_json, value_text};
use roost_model::{ByteSize, Timestamp};
use serde::Serialize;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;

/// The prefix of the timestamp that IoT Hub uses for "never".
pub(crate) const NEVER: &str = "0001-";

/// The significant digits of a computed number.
const PRECISION: i32 = 7;

/// Returns whether standard output is a terminal. Always false in unit tests, to keep them deterministic.
pub(crate) fn is_terminal() -> bool {
    !cfg!(test) && io::stdout().is_terminal()
}

/// Formats an ISO 8601 time or an HTTP date as `2026-05-01T10:00:00Z` or `never`. Other text is only escaped.
pub(crate) fn time(time: impl Display) -> String {
    let text = time.to_string();
    let readable = readable_time(&text).filter(|_| is_terminal());
    readable.unwrap_or_else(|| one_line(&text).into_owned())
}

/// Formats the UTC time of an event as `2026-05-01T10:00:00.123Z`. Returns `piped` instead if the output is not a
/// terminal.
pub(crate) fn event_time(time: &str, piped: &str) -> String {
    match time.get(..23) {
        Some(start) if is_terminal() && time.ends_with('Z') => format!("{start}Z"),
        _ => piped.to_owned(),
    }
}

/// Formats a number with its noun: `1 row`, `2 rows`.
pub(crate) fn quantity(number: impl Display, singular: &str, plural: &str) -> String {
    let number = number.to_string();
    format!("{number} {}", if number == "1" { singular } else { plural })
}

/// Like [`quantity`] on a terminal. Piped output always uses the plural, as earlier releases do.
pub(crate) fn count(number: impl Display, singular: &str, plural: &str) -> String {
    quantity(
        number,
        if is_terminal() { singular } else { plural },
        plural,
    )
}

/// Rounds a computed number, such as an average: `4.337398373983737` becomes `4.337398`. Other text is unchanged.
pub(crate) fn number(text: &str) -> String {
    let rounded = readable_number(text).filter(|_| is_terminal());
    rounded.unwrap_or_else(|| text.to_owned())
}

/// Returns a label on a terminal, and the label that earlier releases print otherwise.
pub(crate) fn label<'a>(on_terminal: &'a str, piped: &'a str) -> &'a str {
    if is_terminal() { on_terminal } else { piped }
}

/// Creates a table whose header is in capitals in piped output. On a terminal it is in lower case, like all others.
pub(crate) fn table<const N: usize>(piped_header: [&str; N]) -> Table {
    let header = piped_header.map(|name| label(&name.to_lowercase(), name).to_owned());
    Table::with_header(header.into())
}

/// Formats the value of a setting: `500000000 B` becomes `500 MB`.
pub(crate) fn setting(value: impl Display) -> String {
    let text = value.to_string();
    readable_size(&text)
        .filter(|_| is_terminal())
        .unwrap_or(text)
}

/// Formats a document with one field per line, or as JSON if `as_json` is set or the output is piped.
pub(crate) fn document(document: &impl Serialize, as_json: bool) -> serde_json::Result<String> {
    if as_json || !is_terminal() {
        return pretty_json(document);
    }
    let fields = flatten("", &serde_json::to_value(document)?);
    let width = fields
        .iter()
        .map(|(path, _)| path.chars().count())
        .max()
        .unwrap_or(0);
    let lines = fields
        .iter()
        .map(|(path, text)| format!("{path:<width$}  {text}"));
    Ok(Vec::from_iter(lines).join("\n"))
}

/// Returns the dotted path and the text of each value that is not null.
fn flatten(path: &str, value: &Value) -> Vec<(String, String)> {
    let separator = if path.is_empty() { "" } else { "." };
    match value {
        Value::Null => Vec::new(),
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(name, value)| {
                flatten(&format!("{path}{separator}{}", one_line(name)), value)
            })
            .collect(),
        Value::String(text) if path.ends_with("Utc") => vec![(path.to_owned(), time(text))],
        other => vec![(path.to_owned(), value_text(other))],
    }
}

fn readable_time(text: &str) -> Option<String> {
    if text.starts_with(NEVER) {
        return Some("never".to_owned());
    }
    let time = Timestamp::parse_iso(text).ok().or_else(|| {
        let seconds = OffsetDateTime::parse(text, &Rfc2822).ok()?.unix_timestamp();
        u64::try_from(seconds).ok().map(Timestamp::from_secs)
    });
    time.map(clock::to_the_second)
}

/// Rounds a decimal fraction to [`PRECISION`] digits, if that is shorter. Digits before the point are all kept.
fn readable_number(text: &str) -> Option<String> {
    let value = text.parse::<f64>().ok().filter(|value| value.is_normal())?;
    let whole_digits = value.abs().log10().floor() as i32 + 1;
    let decimals = usize::try_from(PRECISION - whole_digits)
        .unwrap_or(0)
        .max(1);
    let rounded = format!("{value:.decimals$}");
    let rounded = rounded.trim_end_matches('0').trim_end_matches('.');
    (text.contains('.') && rounded.len() < text.len()).then(|| rounded.to_owned())
}

/// Returns a size in a decimal unit, if that is exact and shorter.
fn readable_size(text: &str) -> Option<String> {
    let (number, _) = text.split_once(' ')?;
    let number: u64 = number.parse().ok()?;
    let bytes = text.parse::<ByteSize>().ok()?.bytes();
    [("TB", 4), ("GB", 3), ("MB", 2), ("KB", 1)]
        .into_iter()
        .map(|(unit, power)| (unit, 1000_u64.pow(power)))
        .find(|&(_, factor)| bytes.is_multiple_of(factor) && bytes / factor < number)
        .map(|(unit, factor)| format!("{} {unit}", bytes / factor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_in_utc_to_the_second() {
        for text in [
            "2026-05-01T10:00:00.1230000Z",
            "2026-05-01T12:00:00+02:00",
            "Fri, 01 May 2026 10:00:00 GMT",
        ] {
            assert_eq!(readable_time(text).unwrap(), "2026-05-01T10:00:00Z");
        }
        assert_eq!(readable_time("0001-01-01T00:00:00").unwrap(), "never");
        assert_eq!(readable_time(""), None);
    }

    #[test]
    fn a_fraction_is_rounded_to_seven_significant_digits() {
        for (text, rounded) in [
            ("4.337398373983737", "4.337398"),
            ("-0.00012345678912", "-0.0001234568"),
            ("0.30000000000000004", "0.3"),
            ("99.99999999", "100"),
            ("123456789012.3456", "123456789012.3"),
        ] {
            assert_eq!(readable_number(text).unwrap(), rounded);
        }
        for text in [
            "21.5",
            "0",
            "12345678901234567890",
            "1.5e-30",
            "NaN",
            "a.b",
            "",
        ] {
            assert_eq!(readable_number(text), None, "{text}");
        }
    }

    #[test]
    fn nested_fields_get_escaped_paths() {
        let document = serde_json::json!({"a": {"b\n": 1, "c": null}});
        assert_eq!(
            flatten("", &document),
            [(r"a.b\n".to_owned(), "1".to_owned())]
        );
    }

    #[test]
    fn a_size_gets_its_shortest_exact_unit() {
        assert_eq!(readable_size("500000000 B").unwrap(), "500 MB");
        assert_eq!(readable_size("1953125 KiB").unwrap(), "2 GB");
        for text in ["0 B", "1001 B", "125 KiB", "4 GiB", "1000", "1000 days"] {
            assert_eq!(readable_size(text), None, "{text}");
        }
    }
}
