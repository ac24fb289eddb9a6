//! The hours in which a rollout may start a device, in the device's own time zone.

use bincode::{Decode, Encode};
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

use super::error::InvalidJob;
use crate::time::Timestamp;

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

/// A span of local time. It wraps past midnight if `to` is not after `from`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Window {
    /// The days on which it begins, such as `sat`. Empty means every day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub days: Vec<String>,
    /// `HH:MM`, inclusive.
    pub from: String,
    /// `HH:MM`, exclusive.
    pub to: String,
    /// An IANA name; UTC by default.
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
        let zone = device_zone.or(self.time_zone.as_deref());
        let zone = zone
            .map_or(Ok(TimeZone::UTC), |name| TimeZone::get(name.trim()))
            .ok()?;
        let moment = jiff::Timestamp::from_second(i64::try_from(at.as_secs()).ok()?).ok()?;
        let local = zone.to_datetime(moment);
        let now = u16::try_from(i16::from(local.hour()) * 60 + i16::from(local.minute())).ok()?;
        let today = usize::try_from(local.weekday().to_monday_zero_offset()).ok()?;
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

    pub(super) fn validate(&self) -> Result<(), InvalidJob> {
        let invalid = |field: &str, value: &str, expected: &str| {
            Err(InvalidJob(format!(
                "invalid rollout.window.{field} {value:.64?}: expected {expected}"
            )))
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
            .filter(|zone| TimeZone::get(zone.trim()).is_err())
        {
            return invalid("timeZone", zone, "an IANA name such as Europe/Berlin");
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
