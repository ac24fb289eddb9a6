//! The requests of a person who works through open alarms.

use bincode::{Decode, Encode};

use super::details::AlarmNote;
use super::record::AlarmRecord;
use crate::codec::Extension;
use crate::customer::Customers;
use crate::document::Severity;
use crate::id::DeviceId;

/// Selects open alarms. A field that is `None` selects all.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct AlarmFilter {
    /// Restricts the list to the devices of these customers, and to their part of the history. Since level 11.
    pub customers: Extension<Customers>,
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

impl AlarmFilter {
    /// Checks all fields but `customers`, which needs the device's twin.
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
