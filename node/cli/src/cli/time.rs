//! Parses the flags that bound a time range.

use std::time::Duration;

use roost::clock;
use roost_model::Timestamp;
use roost_model::duration::{self, InvalidDuration};
use roost_model::time::InvalidTime;

/// Parses ISO 8601 with a time zone, Unix milliseconds, or a duration before now.
pub(super) fn time(text: &str) -> Result<Timestamp, String> {
    match (Timestamp::parse_strict(text), duration::parse(text)) {
        (Ok(time), _) => Ok(time),
        (_, Ok(ago)) => Ok(clock::after(Duration::ZERO).saturating_sub(ago)),
        (_, Err(error @ InvalidDuration::Ambiguous { .. })) => Err(error.to_string()),
        // Unix seconds have nine digits or more, so this is a duration without its unit.
        (Err(InvalidTime::Seconds), Err(error)) if text.len() < 9 => Err(error.to_string()),
        (Err(InvalidTime::Malformed), _) => {
            Err("must be a time such as 2026-05-01T10:00:00Z, or a duration such as 10m".to_owned())
        }
        (Err(error), _) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_for_an_invalid_time_names_its_cause() {
        for (text, cause) in [
            ("10", "lacks a unit"),
            ("5M", "minutes or months"),
            ("1777593600", "not seconds"),
            ("2026-05-01T10:00", "time zone"),
            ("1969-07-20T20:17:00Z", "before 1970"),
            ("yesterday", "such as 10m"),
        ] {
            assert!(time(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
