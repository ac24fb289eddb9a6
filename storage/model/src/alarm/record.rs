//! Open and past alarms of both kinds.

use std::time::Duration;

use bincode::{Decode, Encode};
use serde_json::{Map, Value as Json, json};

use super::details::{Acknowledgement, AlarmDetails, AlarmField, AlarmId};
use super::{Alarm, ClearReason};
use crate::codec::{self, CodecError};
use crate::customer::Ownership;
use crate::document::Severity;
use crate::duration;
use crate::excerpt::shorten;
use crate::id::{DeviceId, Generation, ModuleId, PartitionId};
use crate::kv::{Entry, Key, Keyspace};
use crate::time::Timestamp;

/// The layout of a row that holds an [`Alarm`].
const SILENCE_LAYOUT: u8 = 1;
/// The layout of a row that holds an [`AlarmRecord`]. Since level 8.
const RECORD_LAYOUT: u8 = 2;
/// The same with [`AlarmDetails`]. Since level 9.
const DETAILS_LAYOUT: u8 = 3;
const MAX_VALUES: usize = 8;
/// The maximum length of a recorded value, and of its name.
const MAX_VALUE_BYTES: usize = 128;

/// An alarm of one rule for one device or sensor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlarmRecord {
    pub device: DeviceId,
    pub generation: Generation,
    pub rule: String,
    pub rule_created_at: Timestamp,
    /// The rule's severity when the alarm was raised.
    pub severity: Severity,
    /// When the alarm was raised.
    pub since: Timestamp,
    pub cause: AlarmCause,
    pub acknowledgement: Option<Acknowledgement>,
    pub details: AlarmDetails,
}

/// What raised an alarm. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum AlarmCause {
    Silence {
        silent_for: Duration,
        last_message_at: Timestamp,
    },
    Value(ValueCause),
    /// The time of the field's last value is in the alarm's details.
    SilentField {
        revision: Timestamp,
        field: String,
        silent_for: Duration,
    },
}

/// The message that made a rule's condition true.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ValueCause {
    /// The [revision](crate::document::ValueRule::revision) of the condition.
    pub revision: Timestamp,
    /// The first 256 bytes of the condition.
    pub raise_when: String,
    /// When the message was enqueued.
    pub message_at: Timestamp,
    /// The sender, if it is a module.
    pub module: Option<ModuleId>,
    pub values: AlarmValues,
}

/// The first values that a condition has read, each as its name and its JSON text. Long ones are truncated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct AlarmValues(Vec<(String, String)>);

/// An alarm that was cleared.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PastAlarm {
    pub alarm: AlarmRecord,
    pub cleared_at: Timestamp,
    pub reason: ClearReason,
}

/// The place of a past alarm in the hub's history. Later alarms compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct HistoryPosition {
    pub cleared_at: Timestamp,
    /// Counts the partition's past alarms.
    pub number: u64,
    pub partition: PartitionId,
}

impl AlarmRecord {
    /// An upper bound on the encoded size, without notes.
    pub const MAX_BYTES: usize = 4096;
    /// An event that follows the alarm's start by less counts as simultaneous.
    pub const MAX_EVENT_DELAY: Duration = Duration::from_secs(5);

    /// Decodes an entry of [`Keyspace::Alarm`] or [`Keyspace::PendingAlarm`].
    ///
    /// # Errors
    /// Fails if the value is corrupt or was written by a later release.
    pub fn from_entry(entry: &Entry) -> Result<Self, CodecError> {
        if codec::version(&entry.value) == Some(SILENCE_LAYOUT) {
            let decoded = codec::decode::<Alarm>(SILENCE_LAYOUT, &entry.value);
            return decoded.map(|(_, alarm)| alarm.into());
        }
        codec::decode(DETAILS_LAYOUT, &entry.value).map(|(_, record)| record)
    }

    /// Returns the value of the alarm's entry, in the oldest layout that can hold it.
    pub fn to_entry_value(&self) -> Vec<u8> {
        let alarm = self.to_alarm();
        if Self::from(alarm.clone()) == *self {
            codec::encode(SILENCE_LAYOUT, &alarm)
        } else if self.details == AlarmDetails::default() {
            codec::encode(RECORD_LAYOUT, self)
        } else {
            codec::encode(DETAILS_LAYOUT, self)
        }
    }

    pub fn key(&self) -> Key {
        self.id().key(Keyspace::Alarm)
    }

    pub fn id(&self) -> AlarmId {
        AlarmId {
            device: self.device.clone(),
            rule: self.rule.clone(),
            sensor: self.details.sensor.clone(),
        }
    }

    /// Returns when the alarm's event was emitted. After a mute or an outage, that is later than `since`.
    pub fn announced_at(&self) -> Timestamp {
        match self.details.extension.0.last() {
            Some(AlarmField::AnnouncedAt(time)) => *time,
            _ => self.since,
        }
    }

    /// Records the time of the alarm's event. Needs level 11.
    pub fn set_announced_at(&mut self, time: Timestamp) {
        if !self.details.is_withheld && time.since(self.since) >= Self::MAX_EVENT_DELAY {
            self.details.extension.0.push(AlarmField::AnnouncedAt(time));
        }
    }

    /// Returns a sort key that puts unacknowledged alarms first, then critical ones, and then the newest.
    pub fn urgency(&self) -> Vec<u8> {
        let classes = [
            self.acknowledgement.is_some(),
            self.severity != Severity::Critical,
        ]
        .map(u8::from);
        [
            &classes[..],
            &(!self.since.0).to_be_bytes(),
            &self.key().bytes,
        ]
        .concat()
    }

    /// Returns the revision of the rule's condition, or `None` for an alarm for silence.
    pub fn revision(&self) -> Option<Timestamp> {
        match &self.cause {
            AlarmCause::Silence { .. } => None,
            AlarmCause::Value(cause) => Some(cause.revision),
            AlarmCause::SilentField { revision, .. } => Some(*revision),
        }
    }

    /// Returns the time of the message that raised the alarm, or of the last one before the silence.
    pub fn message_at(&self) -> Timestamp {
        match &self.cause {
            AlarmCause::Silence {
                last_message_at, ..
            } => *last_message_at,
            AlarmCause::Value(cause) => cause.message_at,
            AlarmCause::SilentField { .. } => self.details.progress.seen_at,
        }
    }

    /// Returns the time of the values on which the alarm rests, or else that at which it was raised.
    pub fn began_at(&self) -> Timestamp {
        match &self.cause {
            AlarmCause::Value(_) | AlarmCause::SilentField { .. } => self.message_at(),
            AlarmCause::Silence { .. } => self.since,
        }
    }

    /// Returns an open alarm as the customer who has a device with this id may see it. The upgrade to 0.8 ends no alarm, and
    /// the time before it may be an earlier customer's. So an older alarm appears to have begun at the upgrade.
    pub fn open_for(mut self, owner: &Ownership) -> Option<Self> {
        if self.generation != owner.generation || self.details.is_buffered() {
            return None;
        }
        if self.began_at() >= owner.since {
            return Some(self);
        }
        let (start, details) = (owner.since, &mut self.details);
        self.since = self.since.max(start);
        if let AlarmCause::Value(cause) = &mut self.cause {
            (cause.values, cause.message_at) = (AlarmValues::default(), start);
        }
        details.progress.seen_at = details.progress.seen_at.max(start);
        details.sensor_time = None;
        details.notes.retain(|it| it.author.at >= start);
        if let Some(earlier) = self.acknowledgement.as_mut().filter(|it| it.at < start) {
            *earlier = Acknowledgement::new("the operator", start);
        }
        owner.is_since_upgrade.then_some(self)
    }

    /// Replaces the values from before a handover by later ones, so that the new customer sees the alarm.
    pub fn confirm(&mut self, values: AlarmValues) {
        if let AlarmCause::Value(cause) = &mut self.cause {
            cause.values = values;
        }
        self.details.sensor_time = None;
        self.details
            .extension
            .0
            .retain(|it| *it != AlarmField::Buffered);
    }

    /// Returns the fields that an [`Alarm`] has. An alarm on values gets a `silent_for` of zero.
    pub fn to_alarm(&self) -> Alarm {
        Alarm {
            device: self.device.clone(),
            generation: self.generation,
            rule: self.rule.clone(),
            rule_created_at: self.rule_created_at,
            silent_for: match self.cause {
                AlarmCause::Silence { silent_for, .. }
                | AlarmCause::SilentField { silent_for, .. } => silent_for,
                AlarmCause::Value(_) => Duration::ZERO,
            },
            since: self.since,
            last_message_at: self.message_at(),
        }
    }

    /// Returns the body of the event for the alarm being raised, or being cleared for a reason at a time.
    pub fn to_json(&self, cleared: Option<(ClearReason, Timestamp)>) -> Json {
        let mut body = json!({
            "deviceId": self.device.as_str(),
            "rule": self.rule,
            "severity": self.severity,
            "since": self.since.to_iso(),
        });
        let message_at = self.message_at();
        match &self.cause {
            AlarmCause::Silence { silent_for, .. } | AlarmCause::SilentField { silent_for, .. } => {
                let time = (!message_at.is_never()).then(|| message_at.to_iso());
                body["silentFor"] = json!(duration::to_text(*silent_for));
                body["lastMessageTime"] = json!(time);
            }
            AlarmCause::Value(cause) => {
                body["raiseWhen"] = json!(cause.raise_when);
                body["values"] = Json::Object(cause.values.to_json());
                body["messageTime"] = json!(message_at.to_iso());
                if let Some(module) = &cause.module {
                    body["moduleId"] = json!(module.as_str());
                }
            }
        }
        if let AlarmCause::SilentField { field, .. } = &self.cause {
            body["field"] = json!(field);
        }
        let details = &self.details;
        for (name, text) in [
            (
                "sensor",
                Some(details.sensor.clone()).filter(|it| !it.is_empty()),
            ),
            ("sensorTime", details.sensor_time.map(Timestamp::to_iso)),
            (
                "announcedTime",
                (self.announced_at() != self.since).then(|| self.announced_at().to_iso()),
            ),
            ("unit", details.unit().map(str::to_owned)),
            ("note", details.notes.last().map(|note| note.text.clone())),
            ("clearedBy", details.cleared_by.clone()),
        ] {
            if let Some(text) = text {
                body[name] = json!(text);
            }
        }
        if let Some(acknowledgement) = &self.acknowledgement {
            body["acknowledgedBy"] = json!(acknowledgement.by);
            body["acknowledgedTime"] = json!(acknowledgement.at.to_iso());
        }
        if let Some((reason, at)) = cleared {
            body["reason"] = json!(reason.name());
            body["clearedTime"] = json!(at.to_iso());
        }
        body
    }
}

impl PastAlarm {
    /// Like [`AlarmRecord::open_for`], if the alarm has ended in that customer's time.
    pub fn shown_to(self, owner: &Ownership) -> Option<Self> {
        let alarm = self.alarm.open_for(owner)?;
        (self.cleared_at >= owner.since).then_some(Self { alarm, ..self })
    }
}

impl From<Alarm> for AlarmRecord {
    fn from(alarm: Alarm) -> Self {
        Self {
            device: alarm.device,
            generation: alarm.generation,
            rule: alarm.rule,
            rule_created_at: alarm.rule_created_at,
            severity: Severity::default(),
            since: alarm.since,
            cause: AlarmCause::Silence {
                silent_for: alarm.silent_for,
                last_message_at: alarm.last_message_at,
            },
            acknowledgement: None,
            details: AlarmDetails::default(),
        }
    }
}

impl AlarmValues {
    /// Adds a value, unless there are enough. An array or object that is too long becomes a string.
    pub(super) fn push(&mut self, name: &str, value: &Json) {
        if self.0.len() >= MAX_VALUES {
            return;
        }
        let mut json = value.to_string();
        if json.len() > MAX_VALUE_BYTES {
            let mut text = shorten(value.as_str().unwrap_or(&json), MAX_VALUE_BYTES).to_owned();
            // Escapes would make the JSON text up to six times as long.
            text.retain(|character| !character.is_control());
            json = Json::String(text).to_string();
        }
        self.0
            .push((shorten(name, MAX_VALUE_BYTES).to_owned(), json));
    }

    pub fn to_json(&self) -> Map<String, Json> {
        let parse = |json: &str| serde_json::from_str::<Json>(json).unwrap_or_default();
        let values = self.0.iter();
        values
            .map(|(name, json)| (name.clone(), parse(json)))
            .collect()
    }
}
