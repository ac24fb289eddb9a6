//! Human-readable durations in settings: `90s`, `1h 30min`, `7days`.
//!
//! For fields: `#[serde(with = "roost_model::duration")]`.

use std::fmt;
use std::time::Duration;

use humantime_serde::re::humantime::{self, format_duration};
use serde::{Deserializer, Serializer, de};

const DAY_SECONDS: u64 = 86_400;

/// A duration parse error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDuration {
    /// A number alone could be seconds, hours or days.
    #[error(
        "`{text}` lacks a unit: write for example `{number}s`, `{number}min` or `{number}days`"
    )]
    NoUnit {
        /// The whole input.
        text: String,
        /// The number that lacks a unit.
        number: String,
    },
    /// `M` could mean months or minutes.
    #[error("`{text}` may mean minutes or months: write `{minutes}`, or for example `{days}`")]
    Ambiguous {
        /// The whole input.
        text: String,
        /// The input with `M` replaced by `min`.
        minutes: String,
        /// The input with `M` replaced by `days`.
        days: String,
    },
    #[error("`{0}` is not a duration: write for example `90s`, `30min` or `7days`")]
    Unreadable(String),
}

/// Parses a sequence of numbers with units.
///
/// # Errors
/// Fails if `text` is malformed, or a unit is missing or ambiguous.
pub fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    let with_unit = |unit| replace_ambiguous_unit(text, unit);
    if let (Some(minutes), Some(days)) = (with_unit("min"), with_unit("days"))
        && humantime::parse_duration(&minutes).is_ok()
    {
        let text = text.to_owned();
        return Err(InvalidDuration::Ambiguous {
            text,
            minutes,
            days,
        });
    }
    humantime::parse_duration(text).map_err(|error| match error {
        humantime::DurationError::UnknownUnit { unit, start, .. } if unit.is_empty() => {
            let before = text.get(..start).unwrap_or(text).trim_end();
            let number = before.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
            InvalidDuration::NoUnit {
                text: text.trim().to_owned(),
                number: before[number.len()..].to_owned(),
            }
        }
        _ => InvalidDuration::Unreadable(text.to_owned()),
    })
}

/// Formats a duration as [`parse`] reads it. The largest unit is the day, because months and years are not whole days.
pub fn to_text(duration: Duration) -> String {
    let days = duration.as_secs() / DAY_SECONDS;
    let rest = duration - Duration::from_secs(days * DAY_SECONDS);
    let unit = if days == 1 { "day" } else { "days" };
    match days {
        0 => format_duration(rest).to_string(),
        _ if rest.is_zero() => format!("{days}{unit}"),
        _ => format!("{days}{unit} {}", format_duration(rest)),
    }
}

/// Formats an estimate in one unit, such as `16 hours`.
pub fn to_rough_text(duration: Duration) -> String {
    match duration.as_secs() {
        1 => "1 second".to_owned(),
        seconds @ ..120 => format!("{seconds} seconds"),
        seconds @ ..7200 => format!("{} minutes", seconds / 60),
        seconds @ ..172_800 => format!("{} hours", seconds / 3600),
        seconds => format!("{} days", seconds / DAY_SECONDS),
    }
}

/// Replaces each unit `M` in `text` with `unit`. Returns `None` if there is none.
fn replace_ambiguous_unit(text: &str, unit: &str) -> Option<String> {
    let mut output = String::new();
    let mut found = false;
    let mut after_number = false;
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        let ends_unit = characters.peek().is_none_or(|next| !next.is_alphabetic());
        if character == 'M' && after_number && ends_unit {
            found = true;
            output.push_str(unit);
        } else {
            output.push(character);
        }
        if !character.is_whitespace() {
            after_number = character.is_ascii_digit();
        }
    }
    found.then_some(output)
}

/// Writes a duration as [`parse`] reads it.
///
/// # Errors
/// Propagates the serializer's error.
pub fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&to_text(*duration))
}

/// Deserializes a duration from a string.
///
/// # Errors
/// Fails if the value is not a string that [`parse`] accepts.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    struct Visitor;
    impl de::Visitor<'_> for Visitor {
        type Value = Duration;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a duration such as \"90s\", \"30min\" or \"7days\"")
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<Duration, E> {
            parse(text).map_err(E::custom)
        }

        fn visit_u64<E: de::Error>(self, number: u64) -> Result<Duration, E> {
            self.visit_str(&number.to_string())
        }

        fn visit_i64<E: de::Error>(self, number: i64) -> Result<Duration, E> {
            self.visit_str(&number.to_string())
        }

        fn visit_f64<E: de::Error>(self, number: f64) -> Result<Duration, E> {
            self.visit_str(&number.to_string())
        }
    }
    deserializer.deserialize_any(Visitor)
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};
    use serde_json::json;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Settings {
        #[serde(with = "super")]
        age: Duration,
    }

    fn parse_error(text: &str) -> String {
        parse(text).unwrap_err().to_string()
    }

    #[test]
    fn numbers_with_units_are_durations() {
        for (text, seconds) in [
            ("90s", 90),
            ("30m", 1800),
            ("30min", 1800),
            ("1h 30min", 5400),
            (" 7 days ", 604_800),
            ("7d", 604_800),
            ("1.5h", 5400),
            ("0s", 0),
            ("0", 0),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        assert_eq!(parse("2months"), parse("1month 1month"));
    }

    #[test]
    fn the_error_for_a_missing_unit_suggests_units() {
        let expected = "`7` lacks a unit: write for example `7s`, `7min` or `7days`";
        assert_eq!(parse_error("7"), expected);
        for (text, example) in [
            ("1h 30", "`30min`"),
            ("1h30 ", "`30min`"),
            ("1.5", "`1.5days`"),
        ] {
            assert!(parse_error(text).contains(example), "{}", parse_error(text));
        }
    }

    #[test]
    fn a_capital_m_is_refused_as_ambiguous() {
        let expected = "`30M` may mean minutes or months: write `30min`, or for example `30days`";
        assert_eq!(parse_error("30M"), expected);
        for (text, minutes) in [
            ("1h 30M", "`1h 30min`"),
            ("1h30M", "`1h30min`"),
            ("2 M", "`2 min`"),
            ("1M 2s", "`1min 2s`"),
        ] {
            assert!(parse_error(text).contains(minutes), "{}", parse_error(text));
        }
    }

    #[test]
    fn an_invalid_duration_is_refused_with_an_example() {
        for text in [
            "",
            "soon",
            "M",
            "aM",
            "-7s",
            "7 parsecs",
            "30MB",
            "PT15M",
            "1h;2m",
            "99999999999999years",
        ] {
            let message = parse_error(text);
            assert!(
                message.contains("is not a duration: write for example"),
                "{message}"
            );
        }
    }

    #[test]
    fn durations_serialize_as_strings() {
        let week = Settings {
            age: Duration::from_secs(604_800),
        };
        let output = serde_json::to_value(&week).unwrap();
        assert_eq!(output, json!({"age": "7days"}));
        assert_eq!(Settings::deserialize(&output).unwrap(), week);
        for (age, message) in [
            (json!(7), "`7days`"),
            (json!(-7), "`-7` is not a duration"),
            (json!(true), "\"7days\""),
            (json!(1.5), "`1.5days`"),
            (json!(null), "\"7days\""),
            (json!("7"), "`7days`"),
        ] {
            let error = Settings::deserialize(json!({ "age": age })).unwrap_err();
            assert!(error.to_string().contains(message), "{error}");
        }
    }

    #[test]
    fn formatted_durations_round_trip() {
        for seconds in [0, 1, 59, 3600, 86_400, 2_630_016, 31_557_600, 40_000_000] {
            let duration = Duration::from_secs(seconds);
            assert_eq!(parse(&to_text(duration)), Ok(duration));
        }
    }

    #[test]
    fn the_largest_printed_unit_is_the_day() {
        for (given, expected) in [
            ("800d", "800days"),
            ("1year", "365days 6h"),
            ("24h", "1day"),
            ("90m", "1h 30m"),
            ("0s", "0s"),
        ] {
            let age = parse(given).unwrap();
            assert_eq!(json!(Settings { age }), json!({"age": expected}));
        }
    }
}
