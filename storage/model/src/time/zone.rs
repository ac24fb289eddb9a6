//! Time zones, for devices and people whose times are local.

use std::str::FromStr;

use jiff::tz::{AmbiguousOffset, TimeZone};

use super::{InvalidTime, Timestamp, parse_date_time, parse_offset};
use crate::id::bincode_as_text;

/// An IANA time zone or a fixed offset. The default is UTC.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone {
    name: String,
    pub(crate) rules: TimeZone,
}

/// The instants that an ISO 8601 time can mean. They differ in the hour that a zone repeats.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Instants {
    pub(crate) earlier: Timestamp,
    pub(crate) later: Timestamp,
    pub(crate) has_offset: bool,
}

impl Zone {
    pub fn as_str(&self) -> &str {
        &self.name
    }

    /// Returns the offset with which an ISO 8601 time ends, if it has one.
    pub fn of_time(text: &str) -> Option<Self> {
        parse_date_time(text).ok()?;
        text[text
            .rfind(['+', '-'])
            .filter(|at| *at > super::DATE_BYTES)?..]
            .parse()
            .ok()
    }

    /// Parses ISO 8601. A time without an offset is in this zone.
    pub(crate) fn instants(&self, text: &str) -> Option<Instants> {
        let (local, given) = parse_date_time(text).ok()?;
        let [earlier, later] = match given {
            Some(offset) => [offset; 2],
            None => match self.rules.to_ambiguous_timestamp(local).offset() {
                AmbiguousOffset::Unambiguous { offset }
                | AmbiguousOffset::Gap { before: offset, .. } => [offset; 2],
                AmbiguousOffset::Fold { before, after } => [before, after],
            },
        };
        Some(Instants {
            earlier: Timestamp::from_local(local, earlier)?,
            later: Timestamp::from_local(local, later)?,
            has_offset: given.is_some(),
        })
    }

    /// Like [`Timestamp::parse_strict`], but a date means the start of that day in this zone.
    ///
    /// # Errors
    /// Fails if the text is neither.
    pub fn parse_bound(&self, text: &str) -> Result<Timestamp, InvalidTime> {
        match self.instants(&format!("{text}T00:00")) {
            Some(midnight) => Ok(midnight.earlier),
            None => Timestamp::parse_strict(text),
        }
    }

    /// Formats a time with this zone's offset, as in `2026-01-01T00:00:00+01:00`.
    pub fn format(&self, time: Timestamp) -> String {
        let instant = time.to_jiff();
        match self.rules.to_offset(instant) {
            offset if offset.is_zero() => instant.to_string(),
            offset => instant.display_with_offset(offset).to_string(),
        }
    }

    /// Formats a time for people, as in `14:02 CET`. It has a date unless that is the same as at `now`.
    pub fn format_short(&self, time: Timestamp, now: Timestamp) -> String {
        let [time, now] = [time, now].map(|it| it.to_jiff().to_zoned_datetime(self.rules.clone()));
        let format = if time.date() == now.date() {
            "%H:%M %Z"
        } else {
            "%F %H:%M %Z"
        };
        time.strftime(format).to_string()
    }
}

impl Default for Zone {
    fn default() -> Self {
        Self {
            name: "UTC".to_owned(),
            rules: TimeZone::UTC,
        }
    }
}

/// Parses an IANA name, or `+03:00`, `+0300` or `+03`, optionally after `UTC` or `GMT`.
impl FromStr for Zone {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = text.trim().to_owned();
        let offset = name.trim_start_matches("UTC").trim_start_matches("GMT");
        let fixed = || parse_offset(offset).ok().map(TimeZone::fixed);
        let rules = TimeZone::get(&name).ok().or_else(fixed).ok_or_else(|| {
            format!(
                "{name:.64?} is not an IANA name such as Europe/Berlin, or an offset such as +03:00"
            )
        })?;
        Ok(Self { name, rules })
    }
}

bincode_as_text!(Zone);

impl Timestamp {
    /// Saturates at the end of the year 9998.
    pub(crate) fn to_jiff(self) -> jiff::Timestamp {
        let millis = self.0.min(253_370_764_800_000).cast_signed();
        jiff::Timestamp::from_millisecond(millis).unwrap_or_default()
    }

    /// Saturates at 1970.
    pub(crate) fn from_jiff(time: jiff::Timestamp) -> Self {
        Self(time.as_millisecond().try_into().unwrap_or(0))
    }
}
