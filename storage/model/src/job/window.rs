//! Weekly hours in a time zone: those in which a rollout may start a device, or those of a recurring mute.

use bincode::{Decode, Encode};
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

use crate::time::{Timestamp, Zone};

const DAYS: [&str; 7] = [
    "monday",
    "tuesday",
    "wednesday",
    "thursday",
    "friday",
    "saturday",
    "sunday",
];
const MINUTES_PER_DAY: u16 = 24 * 60;
/// A weekly window that a daylight saving transition skips opens again within this many days.
const SEARCH_DAYS: u64 = 15;
/// Daylight saving transitions occur only on a multiple of this many minutes.
const CLOCK_CHANGE_MINUTES: u16 = 15;

/// A span of local time. It wraps past midnight if `to` is not after `from`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Window {
    /// The days on which the window opens, such as `sat`. Empty means every day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub days: Vec<String>,
    /// The opening time as `HH:MM`, inclusive.
    pub from: String,
    /// The closing time as `HH:MM`, exclusive.
    pub to: String,
    /// An IANA name or an offset such as `+03:00`; UTC by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// A tag path, such as `tags.tz`, whose value overrides `time_zone` per device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone_tag: Option<String>,
}

impl Window {
    /// Returns the segments of `time_zone_tag` after `tags`.
    pub fn tag_path(&self) -> Option<impl Iterator<Item = &str>> {
        Some(
            self.time_zone_tag
                .as_deref()?
                .strip_prefix("tags.")?
                .split('.'),
        )
    }

    /// Returns whether the window is open in `device_zone`, or else `time_zone`. `None` if the zone is unknown.
    pub fn is_open(&self, at: Timestamp, device_zone: Option<&str>) -> Option<bool> {
        let (today, now) = local_time(&self.zone(device_zone)?, at)?;
        self.contains(today, now)
    }

    /// Returns the first time from `start` on at which the window is open in `time_zone`.
    pub(super) fn next_opening(&self, start: Timestamp) -> Option<Timestamp> {
        self.first_time(start, true)
    }

    /// Like [`Window::next_opening`], for a time at which it is closed.
    pub(crate) fn next_closing(&self, start: Timestamp) -> Option<Timestamp> {
        self.first_time(start, false)
    }

    fn first_time(&self, start: Timestamp, is_open: bool) -> Option<Timestamp> {
        let zone = self.zone(None)?;
        let change = minutes(if is_open { &self.from } else { &self.to })?;
        let mut at = start;
        while at.since(start).as_secs() < SEARCH_DAYS * 24 * 3600 {
            let (today, now) = local_time(&zone, at)?;
            if self.contains(today, now)? == is_open {
                return Some(at);
            }
            let mut step = CLOCK_CHANGE_MINUTES - now % CLOCK_CHANGE_MINUTES;
            if now < change {
                step = step.min(change - now);
            }
            at = Timestamp::from_secs((at.as_secs() / 60 + u64::from(step)) * 60);
        }
        None
    }

    /// Resolves a device's time zone. A blank one counts as absent.
    fn zone(&self, device_zone: Option<&str>) -> Option<TimeZone> {
        let zone_name = device_zone.filter(|name| !name.trim().is_empty());
        zone_name
            .or(self.time_zone.as_deref())
            .map_or(Some(TimeZone::UTC), parse_zone)
    }

    /// Returns whether the window contains minute `now` of the weekday `today`.
    fn contains(&self, today: usize, now: u16) -> Option<bool> {
        let begins_on =
            |day| self.days.is_empty() || self.days.iter().any(|name| weekday(name) == Some(day));
        let from = minutes(&self.from)?;
        let to = minutes(&self.to)?;
        Some(if from < to {
            (from..to).contains(&now) && begins_on(today)
        } else {
            now >= from && begins_on(today) || now < to && begins_on((today + 6) % 7)
        })
    }

    /// `name` is that of the window in a request.
    pub(crate) fn validate(&self, name: &str) -> Result<(), String> {
        let invalid = |field: &str, value: &str, expected: &str| {
            Err(format!(
                "invalid {name}.{field} {value:.64?}: expected {expected}"
            ))
        };
        if let Some(day) = self.days.iter().find(|day| weekday(day).is_none()) {
            return invalid("days", day, "mon, tue, wed, thu, fri, sat or sun");
        }
        for (field, time) in [("from", &self.from), ("to", &self.to)] {
            if minutes(time).is_none() {
                return invalid(field, time, "a time such as 22:00");
            }
        }
        if let Some(zone) = self
            .time_zone
            .as_ref()
            .filter(|zone| parse_zone(zone).is_none())
        {
            return invalid(
                "timeZone",
                zone,
                "an IANA name such as Europe/Berlin, or an offset such as +03:00",
            );
        }
        match &self.time_zone_tag {
            Some(tag)
                if self
                    .tag_path()
                    .is_none_or(|mut path| path.any(str::is_empty)) =>
            {
                invalid("timeZoneTag", tag, "a path such as tags.tz")
            }
            _ => Ok(()),
        }
    }
}

fn parse_zone(name: &str) -> Option<TimeZone> {
    name.parse().ok().map(|zone: Zone| zone.rules)
}

/// Returns the weekday, where Monday is 0, and the minutes since midnight.
fn local_time(zone: &TimeZone, at: Timestamp) -> Option<(usize, u16)> {
    let moment = jiff::Timestamp::from_second(i64::try_from(at.as_secs()).ok()?).ok()?;
    let local = zone.to_datetime(moment);
    let minute = u16::try_from(i16::from(local.hour()) * 60 + i16::from(local.minute())).ok()?;
    let day = usize::try_from(local.weekday().to_monday_zero_offset()).ok()?;
    Some((day, minute))
}

/// Parses a weekday name, or a prefix of at least three letters. Monday is 0.
fn weekday(name: &str) -> Option<usize> {
    let name = name.trim().to_ascii_lowercase();
    DAYS.iter()
        .position(|day| name.len() >= 3 && day.starts_with(&name))
}

/// Parses `HH:MM` into minutes since midnight. Accepts `24:00`.
fn minutes(time: &str) -> Option<u16> {
    let (hours, minutes) = time.trim().split_once(':')?;
    let minutes = minutes
        .parse::<u8>()
        .ok()
        .filter(|value| *value < 60 && minutes.len() == 2)?;
    let total = u16::from(hours.parse::<u8>().ok()?) * 60 + u16::from(minutes);
    (total <= MINUTES_PER_DAY).then_some(total)
}
