//! The times during which alarms are raised without their events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};

use super::details::{Acknowledgement, AlarmId, AlarmNote};
use crate::codec::Extension;
use crate::customer::Customers;
use crate::document::{Document, DocumentKind, InvalidDocument};
use crate::duration;
use crate::id::DeviceId;
use crate::job::Window;
use crate::time::Timestamp;

const MAX_MUTES: usize = 200;
/// Customers together get half of the mutes and of the devices, so that the operator can still mute.
const CUSTOMERS_DIVISOR: usize = 2;
const MAX_MUTES_PER_CUSTOMER: usize = 10;
const MAX_DURATION: Duration = Duration::from_secs(30 * 24 * 3600);
const MAX_SENSOR_BYTES: usize = 256;

/// A hub's mutes. Those that have ended are removed when another is added.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct AlarmMutes {
    pub by_id: BTreeMap<u64, AlarmMute>,
    pub last_id: u64,
}

/// Mutes the alarms that match all of its parts.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AlarmMute {
    /// Empty for all devices.
    pub devices: BTreeSet<DeviceId>,
    /// The owners of the devices, if the author is limited to those. Since level 11.
    pub customers: Extension<Customers>,
    pub rule: Option<String>,
    pub sensor: Option<String>,
    /// [`Timestamp::MAX`] for a recurring mute.
    pub until: Timestamp,
    pub author: Acknowledgement,
    /// The hours of a recurring mute. Since level 11.
    pub window: Extension<Window>,
    pub note: String,
}

impl AlarmMutes {
    /// The maximum number of devices in all mutes together.
    pub const MAX_DEVICES: usize = 2000;

    /// Adds a mute, whose id is then `last_id`.
    ///
    /// # Errors
    /// Fails if the mute is invalid, or exceeds a limit.
    pub fn add(&mut self, mute: AlarmMute) -> Result<(), InvalidDocument> {
        self.by_id.retain(|_, other| other.until > mute.author.at);
        self.last_id += 1;
        self.by_id.insert(self.last_id, mute);
        self.validate()
    }

    /// Checks that the limits on the mutes of customers leave room for another.
    ///
    /// # Errors
    /// Names the limit.
    pub fn check_room_for(&self, new: &AlarmMute) -> Result<(), String> {
        let Some(customers) = new.customers.get() else {
            return Ok(());
        };
        let current = self.by_id.values().filter(|it| it.until > new.author.at);
        let others = Vec::from_iter(current.filter(|it| !it.customers.is_empty()));
        let count = |name| {
            let owners = others.iter().filter_map(|it| it.customers.get());
            owners
                .flat_map(Customers::iter)
                .filter(|it| *it == name)
                .count()
        };
        if let Some(name) = customers
            .iter()
            .find(|it| count(*it) >= MAX_MUTES_PER_CUSTOMER)
        {
            return Err(format!(
                "{name} has the maximum of {MAX_MUTES_PER_CUSTOMER} mutes: end one"
            ));
        }
        let devices = others.iter().map(|it| it.devices.len()).sum::<usize>() + new.devices.len();
        let (max_mutes, max_devices) = (
            MAX_MUTES / CUSTOMERS_DIVISOR,
            Self::MAX_DEVICES / CUSTOMERS_DIVISOR,
        );
        if others.len() >= max_mutes || devices > max_devices {
            return Err(format!(
                "a hub's customers together have at most {max_mutes} mutes, which name at most {max_devices} devices"
            ));
        }
        Ok(())
    }

    /// Removes devices from all mutes, and the mutes that name no others.
    pub fn remove_devices(&mut self, removed: &BTreeSet<DeviceId>) {
        self.by_id.retain(|_, mute| {
            let is_for_all = mute.devices.is_empty();
            mute.devices.retain(|id| !removed.contains(id));
            is_for_all || !mute.devices.is_empty()
        });
    }

    /// Returns when the last of the mutes ends that apply to an alarm at `now`.
    pub fn until(&self, alarm: &AlarmId, now: Timestamp) -> Option<Timestamp> {
        let matching = self.by_id.values().filter(|mute| {
            (mute.devices.is_empty() || mute.devices.contains(&alarm.device))
                && mute.rule.as_ref().is_none_or(|rule| *rule == alarm.rule)
                && mute
                    .sensor
                    .as_ref()
                    .is_none_or(|sensor| *sensor == alarm.sensor)
        });
        matching.filter_map(|mute| mute.active_until(now)).max()
    }
}

impl AlarmMute {
    pub fn window(&self) -> Option<&Window> {
        self.window.0.first()
    }

    /// Returns when the mute, or its present occurrence, ends. `None` if it does not apply at `now`.
    pub fn active_until(&self, now: Timestamp) -> Option<Timestamp> {
        let until = self
            .window()
            .map_or(Some(self.until), |it| it.next_closing(now));
        until.filter(|until| *until > now)
    }

    fn check(&self) -> Result<(), InvalidDocument> {
        let length = self.until.since(self.author.at);
        if let Some(window) = self.window() {
            window.validate("window").or_else(invalid)?;
            if window.next_closing(self.author.at).is_none() {
                return invalid(
                    "the window never closes: delete the rule, or exclude the devices from it",
                );
            }
        }
        if self.devices.is_empty() && self.rule.is_none() {
            invalid("a mute needs a device or a rule")
        } else if self.window.is_empty() && (length.is_zero() || length > MAX_DURATION) {
            invalid(format!(
                "a mute must end in the future, and within {}",
                duration::to_text(MAX_DURATION)
            ))
        } else if self
            .sensor
            .as_ref()
            .is_some_and(|it| it.len() > MAX_SENSOR_BYTES)
        {
            invalid(format!(
                "the name of a sensor has at most {MAX_SENSOR_BYTES} bytes"
            ))
        } else {
            AlarmNote::check(&self.note).or_else(invalid)
        }
    }
}

impl Document for AlarmMutes {
    const KIND: DocumentKind = DocumentKind::AlarmMutes;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        let devices: usize = self.by_id.values().map(|mute| mute.devices.len()).sum();
        if self.by_id.len() > MAX_MUTES || devices > Self::MAX_DEVICES {
            return invalid(format!(
                "a hub has at most {MAX_MUTES} mutes, which name at most {} devices: end some, or mute a rule",
                Self::MAX_DEVICES
            ));
        }
        self.by_id.values().try_for_each(AlarmMute::check)
    }
}

fn invalid(reason: impl Into<String>) -> Result<(), InvalidDocument> {
    Err(InvalidDocument::Content(reason.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(text: &str) -> Timestamp {
        Timestamp::parse_iso(text).unwrap()
    }

    fn recurring(days: &[&str], from: &str, to: &str) -> AlarmMute {
        let window = Window {
            days: Vec::from_iter(days.iter().map(|day| (*day).to_owned())),
            from: from.to_owned(),
            to: to.to_owned(),
            time_zone: Some("Europe/Berlin".to_owned()),
            time_zone_tag: None,
        };
        AlarmMute {
            devices: BTreeSet::new(),
            customers: Extension::default(),
            rule: Some("door".to_owned()),
            sensor: None,
            until: Timestamp::MAX,
            author: Acknowledgement::new("operator", time("2027-01-01T00:00:00Z")),
            window: Extension(vec![window]),
            note: String::new(),
        }
    }

    #[test]
    fn a_recurring_mute_lasts_to_the_end_of_each_occurrence_in_local_time() {
        let office = recurring(&["mon", "fri"], "08:00", "18:05");
        let night = recurring(&["sat"], "22:00", "06:00");
        let weekend = recurring(&["sat", "sun"], "00:00", "24:00");
        for (mute, now, until) in [
            (&office, "2027-01-08T06:59:59Z", None),
            (
                &office,
                "2027-01-08T07:00:00Z",
                Some("2027-01-08T17:05:00Z"),
            ),
            (&office, "2027-01-08T17:05:00Z", None),
            (&office, "2027-01-09T12:00:00Z", None),
            (
                &office,
                "2027-07-05T06:00:00Z",
                Some("2027-07-05T16:05:00Z"),
            ),
            // Summer time begins in this night.
            (&night, "2027-03-27T21:00:00Z", Some("2027-03-28T04:00:00Z")),
            (
                &weekend,
                "2027-01-09T12:00:00Z",
                Some("2027-01-10T23:00:00Z"),
            ),
        ] {
            assert_eq!(mute.check(), Ok(()));
            assert_eq!(mute.active_until(time(now)), until.map(time), "{now}");
        }
    }

    #[test]
    fn a_window_that_is_invalid_or_never_closes_is_refused() {
        for (mute, cause) in [
            (recurring(&[], "00:00", "24:00"), "never closes"),
            (recurring(&[], "08:00", "08:00"), "never closes"),
            (recurring(&["mo"], "08:00", "18:00"), "window.days"),
            (recurring(&[], "8", "18:00"), "window.from"),
        ] {
            let error = mute.check().unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
