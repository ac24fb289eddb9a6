//! The times during which alarms are raised without their events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};

use super::details::{Acknowledgement, AlarmId, AlarmNote};
use crate::document::{Document, DocumentKind, InvalidDocument};
use crate::duration;
use crate::id::DeviceId;
use crate::time::Timestamp;

const MAX_MUTES: usize = 200;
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
    pub rule: Option<String>,
    pub sensor: Option<String>,
    pub until: Timestamp,
    pub author: Acknowledgement,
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

    /// Returns when the last mute of an alarm ends, unless it has ended at `now`.
    pub fn until(&self, alarm: &AlarmId, now: Timestamp) -> Option<Timestamp> {
        let matching = self.by_id.values().filter(|mute| {
            mute.until > now
                && (mute.devices.is_empty() || mute.devices.contains(&alarm.device))
                && mute.rule.as_ref().is_none_or(|rule| *rule == alarm.rule)
                && mute
                    .sensor
                    .as_ref()
                    .is_none_or(|sensor| *sensor == alarm.sensor)
        });
        matching.map(|mute| mute.until).max()
    }
}

impl AlarmMute {
    fn check(&self) -> Result<(), InvalidDocument> {
        let length = self.until.since(self.author.at);
        if self.devices.is_empty() && self.rule.is_none() {
            invalid("a mute needs a device or a rule")
        } else if length.is_zero() || length > MAX_DURATION {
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
