//! Timestamps. This module never reads a clock.

mod strict;
mod zone;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use ::time::OffsetDateTime;
use jiff::civil::DateTime;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::Offset;
use thiserror::Error;

pub use self::strict::InvalidTime;
pub use self::zone::Zone;
use crate::excerpt::shorten;

/// How IoT Hub prints "never" in identity documents (.NET's `DateTime.MinValue`).
const NEVER_TEXT: &str = "0001-01-01T00:00:00";

/// 9999-12-31T23:59:59.999Z: the last millisecond with a four-digit year.
const LAST_PRINTABLE: u64 = 253_402_300_799_999;

const UNIX_EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const DATE_BYTES: usize = "YYYY-MM-DD".len();
const LOCAL_TIME_BYTES: usize = "YYYY-MM-DDThh:mm:ss.fff".len();

/// A timestamp parse error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("not an iso 8601 date and time between 1970 and 9999")]
pub struct InvalidTimestamp;

/// Milliseconds since the Unix epoch, in UTC.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Default,
    bincode::Encode,
    bincode::Decode,
)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// The sentinel for "never". Earlier than any real timestamp.
    pub const NEVER: Self = Self(0);
    pub const MAX: Self = Self(u64::MAX);

    /// Converts seconds since the Unix epoch, saturating at [`Timestamp::MAX`].
    pub const fn from_secs(seconds: u64) -> Self {
        Self(seconds.saturating_mul(1000))
    }

    /// Returns whole seconds since the Unix epoch, rounded down.
    pub const fn as_secs(self) -> u64 {
        self.0 / 1000
    }

    pub const fn as_millis(self) -> u64 {
        self.0
    }

    pub const fn is_never(self) -> bool {
        self.0 == Self::NEVER.0
    }

    /// Adds `duration`, saturating at [`Timestamp::MAX`].
    pub fn saturating_add(self, duration: Duration) -> Self {
        let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(millis))
    }

    /// Subtracts `duration`, saturating at [`Timestamp::NEVER`].
    pub fn saturating_sub(self, duration: Duration) -> Self {
        let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self(self.0.saturating_sub(millis))
    }

    /// Returns the time elapsed since `earlier`, saturating at zero.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// Returns whether this time is later than `now` by more than correct clocks can differ.
    pub fn is_ahead_of(self, now: Self) -> bool {
        const MAX_SKEW: Duration = Duration::from_secs(10);
        self.since(now) > MAX_SKEW
    }

    /// Returns whether this time was taken after `earlier`, which may be from a clock that was set back before `now`.
    pub fn follows(self, earlier: Self, now: Self) -> bool {
        self > earlier || earlier.is_ahead_of(now) && !self.is_ahead_of(now) && !self.is_never()
    }

    /// Formats as `2026-11-21T08:00:00.0000000Z`: seven fractional digits, as IoT Hub prints. [`Self::NEVER`] is
    /// `0001-01-01T00:00:00`, and a year past 9999 prints as the end of 9999.
    pub fn to_iso(self) -> String {
        if self.is_never() {
            return NEVER_TEXT.to_owned();
        }
        let millis = self.0.min(LAST_PRINTABLE);
        let seconds = i64::try_from(millis / 1000).unwrap_or(i64::MAX);
        let datetime =
            OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
        let (year, month, day) = datetime.to_calendar_date();
        let (hour, minute, second) = datetime.to_hms();
        let millis = millis % 1000;
        // Readers format a time for almost every event, and `write!` is slow at padding.
        let pairs = [
            ((year / 100) as u8, ""),
            ((year % 100) as u8, "-"),
            (u8::from(month), "-"),
            (day, "T"),
            (hour, ":"),
            (minute, ":"),
            (second, "."),
            ((millis / 10) as u8, ""),
            ((millis % 10 * 10) as u8, "000Z"),
        ];
        let mut text = String::with_capacity(28);
        for (number, suffix) in pairs {
            text.extend([number / 10, number % 10].map(|digit| char::from(b'0' + digit)));
            text.push_str(suffix);
        }
        text
    }

    /// Reads `YYYY-MM-DDThh:mm[:ss[.fraction]][Z|±hh[[:]mm]]`. No zone means UTC (SDKs leave it out), digits
    /// past the millisecond are dropped, and year 1 is [`Self::NEVER`].
    ///
    /// Fails on malformed input and on any other time before 1970.
    pub fn parse_iso(text: &str) -> Result<Self, InvalidTimestamp> {
        let (local, offset) = parse_date_time(text)?;
        if local.year() == 1 {
            return Ok(Self::NEVER);
        }
        Self::from_local(local, offset.unwrap_or(Offset::UTC)).ok_or(InvalidTimestamp)
    }

    /// Returns `None` for a time before 1970. Avoids `jiff::Timestamp`, which ends before the year 9999 does.
    fn from_local(local: DateTime, offset: Offset) -> Option<Self> {
        let millis = local.duration_since(UNIX_EPOCH).as_millis();
        u64::try_from(millis - i128::from(offset.seconds()) * 1000)
            .ok()
            .map(Self)
    }
}

/// Parses ISO 8601 into the local time, truncated to milliseconds, and its offset if it has one.
///
/// Replicas parse the times in imported twins, so all nodes must accept exactly the same texts. Hence the forms that only
/// `jiff` knows are refused: dates alone, hours alone, missing separators, leap seconds and annotations.
fn parse_date_time(text: &str) -> Result<(DateTime, Option<Offset>), InvalidTimestamp> {
    let time = text.get(DATE_BYTES..).ok_or(InvalidTimestamp)?;
    let zone_start = time.find(['Z', 'z', '+', '-', '−']).unwrap_or(time.len());
    let (local, zone) = text.split_at(DATE_BYTES + zone_start);
    let kept = shorten(local, LOCAL_TIME_BYTES);
    let is_supported = local.get(4..5) == Some("-")
        && local.get(13..14) == Some(":")
        && local.get(17..19) != Some("60")
        && !local.contains('[')
        && local
            .bytes()
            .skip(kept.len())
            .all(|byte| byte.is_ascii_digit());
    if !is_supported {
        return Err(InvalidTimestamp);
    }
    let offset = (!zone.is_empty()).then(|| parse_offset(zone)).transpose()?;
    Ok((kept.parse().map_err(|_| InvalidTimestamp)?, offset))
}

/// Parses `Z`, `±hh`, `±hhmm` or `±hh:mm`.
fn parse_offset(text: &str) -> Result<Offset, InvalidTimestamp> {
    if text.eq_ignore_ascii_case("Z") {
        return Ok(Offset::UTC);
    }
    // ISO 8601 specifies the minus sign U+2212.
    let text = text.replace('−', "-");
    if !text.starts_with(['+', '-']) || text.len() > "+hh:mm".len() {
        return Err(InvalidTimestamp);
    }
    let zone = DateTimeParser::new().parse_time_zone(text);
    zone.and_then(|zone| zone.to_fixed_offset())
        .map_err(|_| InvalidTimestamp)
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.to_iso())
    }
}

impl FromStr for Timestamp {
    type Err = InvalidTimestamp;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse_iso(text)
    }
}

#[cfg(test)]
mod tests {
    use ::time::{Date, UtcOffset};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn an_offset_that_is_not_ascii_is_not_read_as_utc() {
        assert_eq!(parse_offset("−05:00").unwrap().seconds(), -5 * 3600);
        assert!(parse_offset("–05:00").is_err());
    }

    /// 2026-11-21T08:00:00Z
    const MOMENT: Timestamp = Timestamp::from_secs(1_795_248_000);

    #[test]
    fn a_timestamp_prints_with_seven_fractional_digits() {
        assert_eq!(MOMENT.to_iso(), "2026-11-21T08:00:00.0000000Z");
        assert_eq!(
            Timestamp(MOMENT.0 + 7).to_string(),
            "2026-11-21T08:00:00.0070000Z"
        );
        assert_eq!(Timestamp(1).to_iso(), "1970-01-01T00:00:00.0010000Z");
    }

    #[test]
    fn the_never_timestamp_prints_as_year_one_and_round_trips() {
        assert_eq!(Timestamp::NEVER.to_iso(), "0001-01-01T00:00:00");
        assert_eq!(
            Timestamp::parse_iso("0001-01-01T00:00:00"),
            Ok(Timestamp::NEVER)
        );
        assert_eq!(
            Timestamp::parse_iso("0001-01-01T00:00:00Z"),
            Ok(Timestamp::NEVER)
        );
    }

    #[test]
    fn printing_clamps_to_the_end_of_year_9999() {
        assert_eq!(
            Timestamp(LAST_PRINTABLE).to_iso(),
            "9999-12-31T23:59:59.9990000Z"
        );
        assert_eq!(
            Timestamp(LAST_PRINTABLE + 1).to_iso(),
            "9999-12-31T23:59:59.9990000Z"
        );
        assert_eq!(Timestamp::MAX.to_iso(), "9999-12-31T23:59:59.9990000Z");
    }

    #[test]
    fn the_forms_that_sdks_send_are_read() {
        let table = [
            ("2026-11-21T08:00:00.0000000Z", 0),
            ("2026-11-21T08:00:00Z", 0),
            ("2026-11-21T08:00:00", 0),
            ("2026-11-21 08:00:00", 0),
            ("2026-11-21T08:00:00.5", 500),
            ("2026-11-21T08:00:00.123456789z", 123),
            ("2026-11-21T10:00:00+02:00", 0),
            ("2026-11-21T09:00+01:00", 0),
            ("2026-11-21T08:00", 0),
            ("2026-11-21T13:30:00+0530", 0),
            ("2026-11-21 05:00:00,25-03", 250),
            ("2026-11-21T02:30:00.1-05:30", 100),
        ];
        for (text, millis) in table {
            assert_eq!(
                Timestamp::parse_iso(text),
                Ok(Timestamp(MOMENT.0 + millis)),
                "{text}"
            );
        }
    }

    #[test]
    fn an_invalid_timestamp_is_refused() {
        let bad = [
            "",
            "2026-11-21",
            "2026-11-21T08",
            "20261121T080000Z",
            "2026-11-21T080000Z",
            "20261121T08:00:00Z",
            "+002026-11-21T08:00:00Z",
            "2026-11-21T23:59:60Z",
            "2026-11-21T08:00[UTC]",
            "2026-11-21T08:00:00+01:00[Europe/Berlin]",
            "2026-11-21T08:00:00+01:00:30",
            "2026-11-21T08:00:00+010030",
            "2026-11-21T08:00:00+26:00",
            "2026-11-21T08:00:00+01:60",
            "2026-11-21T08:00:00.1234x",
            "1969-12-31T23:59:59.999Z",
            "2026-11-21T08:00.5",
            "2026-13-01T00:00:00Z",
            "2026-02-29T00:00:00Z",
            "2026-11-21T24:00:00Z",
            "2026-11-21T08:60:00Z",
            "2026-11-21T08:00:00.Z",
            "2026-11-21T08:00:00ZZ",
            "2026-11-21T08:00:00+2",
            "2026-11-21T08:00:00+99:00",
            "1969-12-31T23:59:59Z",
            "+026-11-21T08:00:00Z",
            "2026-11-21T08:00:00 Z",
            "２０２６-11-21T08:00:00Z",
        ];
        for text in bad {
            assert_eq!(Timestamp::parse_iso(text), Err(InvalidTimestamp), "{text}");
        }
    }

    #[test]
    fn arithmetic_saturates() {
        let second = Duration::from_secs(1);
        assert_eq!(Timestamp::MAX.saturating_add(second), Timestamp::MAX);
        assert_eq!(Timestamp(5).saturating_sub(second), Timestamp::NEVER);
        assert_eq!(Timestamp(5).since(Timestamp(9)), Duration::ZERO);
        assert_eq!(Timestamp(1500).since(Timestamp(500)), second);
        assert_eq!(Timestamp::from_secs(u64::MAX), Timestamp::MAX);
        assert_eq!(Timestamp(1999).as_secs(), 1);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(4096) })]

        #[test]
        fn every_accepted_form_has_the_value_that_another_library_computes(
            (year, day) in (prop_oneof![1969..=1970, 1969..=9999, Just(9999)], prop_oneof![1..=365_u16, Just(1), Just(365)]),
            (hour, minute, second) in (0..24_u8, 0..60_u8, prop::option::of(0..60_u8)),
            (separator, fraction) in ("[Tt ]", "([.,][0-9]{1,12})?"),
            (sign, hours, minutes, form) in ("[-+−]", 0..=25_i8, 0..60_i8, 0..6),
        ) {
            let date = Date::from_ordinal_date(year, day).unwrap();
            let mut text = format!("{date}{separator}{hour:02}:{minute:02}");
            let mut millis = 0;
            if let Some(second) = second {
                text = format!("{text}:{second:02}{fraction}");
                millis = format!("{:0<3.3}", fraction.get(1..).unwrap_or_default()).parse::<i64>().unwrap();
            }
            let (zone, hours, minutes) = match form {
                0 => (String::new(), 0, 0),
                1 => ("Z".to_owned(), 0, 0),
                2 => ("z".to_owned(), 0, 0),
                3 => (format!("{sign}{hours:02}"), hours, 0),
                4 => (format!("{sign}{hours:02}{minutes:02}"), hours, minutes),
                _ => (format!("{sign}{hours:02}:{minutes:02}"), hours, minutes),
            };
            text.push_str(&zone);
            let sign = if sign == "+" { 1 } else { -1 };
            let offset = UtcOffset::from_hms(sign * hours, sign * minutes, 0).unwrap();
            let moment = date.with_hms(hour, minute, second.unwrap_or(0)).unwrap().assume_offset(offset);
            let expected = u64::try_from(moment.unix_timestamp() * 1000 + millis).ok().map(Timestamp);
            prop_assert_eq!(Timestamp::parse_iso(&text).ok(), expected, "{}", text);
        }

        #[test]
        fn printed_timestamps_round_trip(millis in 0..=LAST_PRINTABLE) {
            prop_assert_eq!(Timestamp(millis).to_iso().parse(), Ok(Timestamp(millis)));
        }

        #[test]
        fn arbitrary_text_never_panics(text in "\\PC{0,40}") {
            let _ = Timestamp::parse_iso(&text);
        }

        #[test]
        fn arbitrary_digits_in_the_right_shape_never_panic(
            text in "[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\\.[0-9]{0,12})?([+-][0-9]{2}:[0-9]{2})?"
        ) {
            let _ = Timestamp::parse_iso(&text);
        }
    }
}
