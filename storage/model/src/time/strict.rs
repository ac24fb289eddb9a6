//! Parses the bounds of time ranges, where a guessed zone or unit would silently select the wrong data.

use jiff::tz::Offset;
use thiserror::Error;

use super::{LAST_PRINTABLE, Timestamp};

/// A smaller number is a time before 1974 in milliseconds, and almost certainly means seconds.
const MIN_MILLISECONDS: u64 = 100_000_000_000;

/// The error returned by [`Timestamp::parse_strict`]. Its message is worded to follow a parameter's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidTime {
    #[error("must have a time zone: add Z for UTC, or an offset such as +02:00")]
    NoZone,
    #[error("must be in Unix milliseconds, not seconds: multiply it by 1000")]
    Seconds,
    #[error("must not be before 1970")]
    BeforeEpoch,
    #[error("must not be after the year 9999: a number is read as Unix milliseconds")]
    TooLate,
    #[error("must be a time such as 2026-05-01T10:00:00Z, or Unix milliseconds")]
    Malformed,
}

impl Timestamp {
    /// Parses ISO 8601 with a time zone, or Unix milliseconds.
    ///
    /// # Errors
    /// Fails if the time is malformed, out of range, in seconds or without a zone.
    pub fn parse_strict(text: &str) -> Result<Self, InvalidTime> {
        if let Ok(number) = text.parse::<i128>() {
            return match u64::try_from(number) {
                Ok(1..MIN_MILLISECONDS) => Err(InvalidTime::Seconds),
                Ok(millis) if millis <= LAST_PRINTABLE => Ok(Self(millis)),
                _ if number < 0 => Err(InvalidTime::BeforeEpoch),
                _ => Err(InvalidTime::TooLate),
            };
        }
        let (local, offset) = super::parse_date_time(text).map_err(|_| InvalidTime::Malformed)?;
        let time = Self::from_local(local, offset.unwrap_or(Offset::UTC))
            .ok_or(InvalidTime::BeforeEpoch)?;
        offset.map(|_| time).ok_or(InvalidTime::NoZone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ambiguous_or_impossible_time_is_refused_with_its_cause() {
        for (text, expected) in [
            ("0", Ok(0)),
            ("1795248000000", Ok(1_795_248_000_000)),
            ("2026-11-21T10:00+02:00", Ok(1_795_248_000_000)),
            ("2026-11-21T08:00:00", Err(InvalidTime::NoZone)),
            ("1795248000", Err(InvalidTime::Seconds)),
            ("1795248000000000", Err(InvalidTime::TooLate)),
            ("-1", Err(InvalidTime::BeforeEpoch)),
            ("0001-01-01T00:00:00Z", Err(InvalidTime::BeforeEpoch)),
            ("1970-01-01T00:00:00+01:00", Err(InvalidTime::BeforeEpoch)),
            ("yesterday", Err(InvalidTime::Malformed)),
        ] {
            assert_eq!(
                Timestamp::parse_strict(text),
                expected.map(Timestamp),
                "{text}"
            );
        }
    }
}
