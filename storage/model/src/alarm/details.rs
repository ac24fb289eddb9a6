//! An alarm's name, and what messages and people have added to it.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use crate::codec::Extension;
use crate::excerpt::shorten;
use crate::id::DeviceId;
use crate::kv::{Key, Keyspace};
use crate::time::Timestamp;

/// The maximum length of a recorded condition, and of a user's name.
pub(super) const MAX_TEXT_BYTES: usize = 256;

/// Names an open or pending alarm.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AlarmId {
    pub device: DeviceId,
    pub rule: String,
    /// The value of the rule's `per`. Empty without one.
    pub sensor: String,
}

/// The fields of an [`AlarmRecord`](super::AlarmRecord) that its third layout adds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct AlarmDetails {
    pub extension: Extension<AlarmField>,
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

/// The fields that [`AlarmDetails`] has gained. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum AlarmField {
    Sources(AlarmSources),
    /// That of the measurement when the alarm was raised.
    Unit(String),
    /// The time of its event, if that was much later than its start.
    AnnouncedAt(Timestamp),
    /// The alarm rests only on values that are dated before the device's handover.
    Buffered,
}

/// The digests of the topics, modules and components that keep an alarm open, each with its alternatives of `raiseWhen`
/// that are still true. Any source can end an alarm that has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct AlarmSources(pub BTreeMap<u32, u64>);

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

/// Who has acknowledged, annotated or muted an alarm, and when.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Acknowledgement {
    pub by: String,
    pub at: Timestamp,
}

/// A person's remark on an alarm.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AlarmNote {
    pub author: Acknowledgement,
    pub text: String,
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

impl AlarmDetails {
    pub fn sources(&self) -> AlarmSources {
        match self.extension.0.first() {
            Some(AlarmField::Sources(all)) => all.clone(),
            _ => AlarmSources::default(),
        }
    }

    /// An alarm has either sources or a unit, because a rule on a measurement has sensors.
    pub fn unit(&self) -> Option<&str> {
        match self.extension.0.first()? {
            AlarmField::Unit(unit) => Some(unit),
            _ => None,
        }
    }

    /// See [`AlarmField::Buffered`].
    pub fn is_buffered(&self) -> bool {
        self.extension.0.contains(&AlarmField::Buffered)
    }

    pub fn set_sources(&mut self, sources: &AlarmSources) {
        let earlier = std::mem::replace(&mut self.extension, sources.to_extension());
        let kept = earlier
            .0
            .into_iter()
            .filter(|it| !matches!(it, AlarmField::Sources(_) | AlarmField::Unit(_)));
        self.extension.0.extend(kept);
    }
}

impl AlarmSources {
    /// Returns the stored form, which takes no bytes if there are no sources.
    pub fn to_extension(&self) -> Extension<AlarmField> {
        let field = (!self.0.is_empty()).then(|| AlarmField::Sources(self.clone()));
        Extension(Vec::from_iter(field))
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

impl Acknowledgement {
    /// Keeps the first 256 bytes of `by`.
    pub fn new(by: &str, at: Timestamp) -> Self {
        let by = shorten(by, MAX_TEXT_BYTES).to_owned();
        Self { by, at }
    }
}
