//! Decides the time of a reading. `docs/reference/measurements.md` has the rules.

use std::borrow::Cow;
use std::ops::Range;
use std::time::Duration;

use bincode::{Decode, Encode};
use serde_json::Value;

use crate::time::{Timestamp, Zone};

/// The years 2001 to 2099. A sensor with another time, such as 0 or 0xFFFFFFFF, has not set its clock.
const SENSOR_TIMES: Range<Timestamp> =
    Timestamp::from_secs(978_307_200)..Timestamp::from_secs(4_102_444_800);
/// A longer time is not examined, because every reading of a message may refer to it.
const MAX_TIME_BYTES: usize = 128;
/// A smaller lead of a sensor's clock is neither corrected nor reported.
pub const MAX_SKEW: Duration = Duration::from_secs(60);
/// How far a working clock may be ahead. Local time without a zone is up to 14 hours ahead.
pub const MAX_SENSOR_LEAD: Duration = Duration::from_secs(15 * 3600);
/// A negative time of up to this many seconds is relative to now (RFC 8428, 4.5.3).
const MAX_RELATIVE_SECONDS: f64 = (1 << 28) as f64;

/// Where the time of a reading comes from. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Clock {
    /// The message's arrival, because the source has no `time`.
    Arrival,
    /// The arrival, because the message lacks the time.
    Missing,
    /// The arrival, because the value is not a time from 2001 to 2099.
    Unusable,
    /// Some seconds before the arrival.
    Relative,
    Own,
    /// The sensor's own time, read as UTC because neither it nor the source has a zone.
    WithoutZone,
}

/// The time that a message gives a reading.
#[derive(Debug, Clone, Copy)]
pub(super) struct OwnTime {
    pub(super) clock: Clock,
    pub(super) time: Timestamp,
    /// Both instants, if the time is in the hour that its zone repeats.
    pub(super) fold: Option<[Timestamp; 2]>,
}

impl Clock {
    /// Returns whether a reading that is sent again has the same time, which then identifies it.
    pub fn is_own(self) -> bool {
        matches!(self, Self::Own | Self::WithoutZone)
    }
}

impl OwnTime {
    pub(super) fn new(clock: Clock, time: Timestamp) -> Self {
        Self {
            clock,
            time,
            fold: None,
        }
    }

    /// Reads ISO 8601, Unix time, or seconds before the arrival.
    pub(super) fn read(value: &Value, zone: Option<&Zone>, arrived_at: Timestamp) -> Self {
        let text = value
            .as_str()
            .filter(|it| it.len() <= MAX_TIME_BYTES)
            .map(str::trim);
        let found = match value.as_f64().or_else(|| text?.parse().ok()) {
            Some(seconds) if (-MAX_RELATIVE_SECONDS..=0.0).contains(&seconds) => {
                let age = Duration::from_secs_f64(seconds.abs());
                return Self::new(Clock::Relative, arrived_at.saturating_sub(age));
            }
            Some(number) => from_unix(number).map(|time| Self::new(Clock::Own, time)),
            None => text.and_then(|text| Self::from_iso(text, zone, arrived_at)),
        };
        let usable = found.filter(|it| SENSOR_TIMES.contains(&it.time));
        usable.unwrap_or(Self::new(Clock::Unusable, arrived_at))
    }

    fn from_iso(text: &str, zone: Option<&Zone>, arrived_at: Timestamp) -> Option<Self> {
        let found = zone
            .map_or_else(|| Cow::Owned(Zone::default()), Cow::Borrowed)
            .instants(text)?;
        let has_passed = found.later.since(arrived_at) <= MAX_SKEW;
        Some(Self {
            clock: if found.has_offset || zone.is_some() {
                Clock::Own
            } else {
                Clock::WithoutZone
            },
            time: if has_passed {
                found.later
            } else {
                found.earlier
            },
            fold: (has_passed && found.earlier != found.later)
                .then_some([found.earlier, found.later]),
        })
    }
}

/// Returns the time in a rule's `timeFrom`, unless its clock is not set or more than [`MAX_SENSOR_LEAD`] ahead.
pub(crate) fn plausible_time(text: &str, arrived_at: Timestamp) -> Option<Timestamp> {
    let own = OwnTime::read(&text.into(), None, arrived_at);
    (own.clock.is_own() && own.time.since(arrived_at) <= MAX_SENSOR_LEAD).then_some(own.time)
}

/// Reads Unix time in seconds, milliseconds, microseconds or nanoseconds.
fn from_unix(number: f64) -> Option<Timestamp> {
    let in_each_unit = [number * 1e3, number, number / 1e3, number / 1e6];
    let millis = in_each_unit.into_iter().find(|millis| *millis < 1e14)?;
    Some(Timestamp(millis as u64))
}
