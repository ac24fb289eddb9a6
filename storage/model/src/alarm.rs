//! Alarms for devices that have stopped sending telemetry, or whose messages meet a condition.

mod conditions;
mod details;
mod dry_run;
mod encoding;
mod fault;
mod handling;
mod item;
mod members;
mod mutes;
mod reading;
mod record;
mod window;

use std::time::Duration;

use bincode::{Decode, Encode};
use serde::Serialize;

pub use self::conditions::{ValueConditions, Verdict};
pub use self::details::{
    Acknowledgement, AlarmDetails, AlarmField, AlarmId, AlarmNote, AlarmProgress, AlarmSources,
};
pub use self::dry_run::{DryRun, DryRunAlarm, DryRunFindings};
pub use self::fault::{CoverageCounts, Fault, FaultKind, UnjudgedDevice};
pub use self::handling::{AlarmAction, AlarmFilter, AlarmRefusal};
pub use self::item::Item;
pub use self::mutes::{AlarmMute, AlarmMutes};
pub use self::reading::{MessageReader, Reading};
pub use self::record::{
    AlarmCause, AlarmRecord, AlarmValues, HistoryPosition, PastAlarm, ValueCause,
};
pub use self::window::{NamedMeasurement, RuleWindow, WindowState, judged_measurement};
use crate::codec::CodecError;
pub use crate::condition::{WindowCall, WindowFunction, WindowSpan};
use crate::document::AlarmRule;
pub use crate::document::Severity;
use crate::id::{DeviceId, Generation};
use crate::kv::{Entry, Key, Keyspace};
use crate::time::Timestamp;

/// An open alarm of one rule for one device.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Alarm {
    pub device: DeviceId,
    pub generation: Generation,
    pub rule: String,
    pub rule_created_at: Timestamp,
    /// The rule's duration when the alarm was raised. Zero for an alarm on values.
    pub silent_for: Duration,
    /// When the alarm was raised.
    pub since: Timestamp,
    pub last_message_at: Timestamp,
}

/// Why an alarm was cleared. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Encode, Decode)]
#[serde(rename_all = "camelCase")]
pub enum ClearReason {
    MessageReceived,
    DeviceDisabled,
    DeviceDeleted,
    NoLongerMatched,
    RuleDeleted,
    /// The rule now allows a longer silence, or has another condition.
    RuleChanged,
    /// A message has cleared an alarm on values.
    ConditionCleared,
    /// A request has cleared the alarm.
    ClearedManually,
    /// No message has met the condition for the rule's `clearAfter`.
    Expired,
    /// The alarm does not meet its rule under a changed measurement or decoder. Since level 11.
    MeasurementChanged,
    /// The device has passed to another customer. Since level 11.
    HandedOver,
}

/// The numbers of devices that a rule applies to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct AlarmCounts {
    /// The enabled devices that meet the condition.
    pub matched: u64,
    /// The open alarms. A device has at most one, unless the rule has `per`.
    pub open: u64,
}

impl ClearReason {
    /// Returns the name in events and responses.
    pub fn name(self) -> &'static str {
        match self {
            Self::MessageReceived => "messageReceived",
            Self::DeviceDisabled => "deviceDisabled",
            Self::DeviceDeleted => "deviceDeleted",
            Self::NoLongerMatched => "noLongerMatched",
            Self::RuleDeleted => "ruleDeleted",
            Self::RuleChanged => "ruleChanged",
            Self::ConditionCleared => "conditionCleared",
            Self::ClearedManually => "clearedManually",
            Self::Expired => "expired",
            Self::MeasurementChanged => "measurementChanged",
            Self::HandedOver => "handedOver",
        }
    }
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
        AlarmRecord::from_entry(entry).map(|record| record.to_alarm())
    }

    pub fn key(&self) -> Key {
        Key::of_device(Keyspace::Alarm, &self.device, self.rule.as_bytes())
    }
}

#[cfg(test)]
mod tests;
