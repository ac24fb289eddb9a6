//! The parts of an alarm that need level 9, and the requests about open alarms.

use bincode::{Decode, Encode};

use super::record::{Acknowledgement, AlarmRecord};
use crate::document::Severity;
use crate::id::DeviceId;
use crate::kv::{Key, Keyspace};
use crate::time::Timestamp;

/// Names an open or pending alarm.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AlarmId {
    pub device: DeviceId,
    pub rule: String,
    /// The value of the rule's `per`. Empty without one.
    pub sensor: String,
}

/// The fields of an [`AlarmRecord`] that need level 9.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct AlarmDetails {
    pub sensor: String,
    /// The sensor's own time of the reading that made the condition true.
    pub sensor_time: Option<Timestamp>,
    pub progress: AlarmProgress,
    /// Whether the alarm was raised during a mute, and has had no event yet.
    pub is_withheld: bool,
    pub notes: Vec<AlarmNote>,
    /// The policy or user that has cleared the alarm.
    pub cleared_by: Option<String>,
}

/// What the messages since the start of an alarm have said.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct AlarmProgress {
    /// The bit set of the alternatives of `raiseWhen` that are still true. Zero if it has only one, and in an alarm that
    /// began below level 9.
    pub branches: u64,
    /// The last message that restarted the time of `clearAfter`, or of a silent field.
    pub seen_at: Timestamp,
    /// Whether only `keepFor` keeps the alarm open.
    pub has_ended: bool,
}

/// A person's remark on an alarm.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AlarmNote {
    pub author: Acknowledgement,
    pub text: String,
}

/// Selects open alarms. A field that is `None` selects all.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct AlarmFilter {
    pub rule: Option<String>,
    pub device: Option<DeviceId>,
    pub severity: Option<Severity>,
    pub is_acknowledged: Option<bool>,
}

/// What a person does with an open alarm. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum AlarmAction {
    Acknowledge,
    Clear,
    /// Only adds the note.
    Note,
}

/// Why an [`AlarmAction`] has left an alarm unchanged. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum AlarmRefusal {
    #[error("the alarm is not open")]
    NotOpen,
    #[error("that alarm was cleared, and another has been raised since")]
    RaisedAgain,
    #[error("an alarm has at most {} notes", AlarmNote::MAX_PER_ALARM)]
    TooManyNotes,
    #[error(
        "the device is still silent, so the alarm would return at once: acknowledge it, or disable the device"
    )]
    StillSilent,
}

impl AlarmId {
    pub fn key(&self, keyspace: Keyspace) -> Key {
        let mut key = Key::of_device(keyspace, &self.device, self.rule.as_bytes());
        if !self.sensor.is_empty() {
            key.bytes.push(0);
            key.bytes.extend(self.sensor.bytes());
        }
        key
    }
}

impl AlarmNote {
    pub const MAX_PER_ALARM: usize = 10;
    pub const MAX_BYTES: usize = 500;

    /// Checks the text of a note.
    ///
    /// # Errors
    /// Returns what is wrong with it.
    pub fn check(text: &str) -> Result<(), String> {
        if text.len() > Self::MAX_BYTES {
            return Err(format!(
                "a note has at most {} bytes, not {}",
                Self::MAX_BYTES,
                text.len()
            ));
        }
        if text.contains(|it: char| it.is_control() && !it.is_ascii_whitespace()) {
            return Err("a note must not contain control characters".to_owned());
        }
        Ok(())
    }
}

impl AlarmFilter {
    pub fn matches(&self, alarm: &AlarmRecord) -> bool {
        self.rule.as_ref().is_none_or(|rule| *rule == alarm.rule)
            && self
                .device
                .as_ref()
                .is_none_or(|device| *device == alarm.device)
            && self
                .severity
                .is_none_or(|severity| severity == alarm.severity)
            && self
                .is_acknowledged
                .is_none_or(|wanted| wanted == alarm.acknowledgement.is_some())
    }
}
