//! Alarms for devices that have stopped sending telemetry.

use std::time::Duration;

use bincode::{Decode, Encode};
use serde::Serialize;

use crate::codec::{self, CodecError};
use crate::document::AlarmRule;
use crate::id::{DeviceId, Generation};
use crate::kv::{Entry, Key, Keyspace};
use crate::time::Timestamp;

/// An open alarm of one rule for one device.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Alarm {
    pub device: DeviceId,
    pub generation: Generation,
    pub rule: String,
    pub rule_created_at: Timestamp,
    /// The rule's duration when the alarm was raised.
    pub silent_for: Duration,
    /// When the alarm was raised.
    pub since: Timestamp,
    pub last_message_at: Timestamp,
}

/// Why an alarm was cleared. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Encode, Decode)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum ClearReason {
    MessageReceived,
    DeviceDisabled,
    DeviceDeleted,
    NoLongerMatched,
    RuleDeleted,
    /// The rule now allows a longer silence.
    RuleChanged,
}

/// The numbers of devices that a rule applies to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct AlarmCounts {
    /// The enabled devices that meet the condition.
    pub matched: u64,
    /// The devices with an open alarm.
    pub open: u64,
}

impl Alarm {
    /// Returns an alarm that has yet to be raised.
    pub fn new(
        device: DeviceId,
        generation: Generation,
        name: &str,
        rule: &AlarmRule,
        last_message_at: Timestamp,
    ) -> Self {
        Self {
            device,
            generation,
            rule: name.to_owned(),
            rule_created_at: rule.created_at,
            silent_for: rule.silent_for,
            since: Timestamp::NEVER,
            last_message_at,
        }
    }

    /// Decodes an entry of [`Keyspace::Alarm`].
    ///
    /// # Errors
    /// Fails if the value is corrupt or was written by a later release.
    pub fn from_entry(entry: &Entry) -> Result<Self, CodecError> {
        codec::decode(1, &entry.value).map(|(_, alarm)| alarm)
    }

    pub fn key(&self) -> Key {
        Key::of_device(Keyspace::Alarm, &self.device, self.rule.as_bytes())
    }
}
