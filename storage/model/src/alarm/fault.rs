//! Explains why a rule cannot judge a message or a device.

use bincode::{Decode, Encode};
use serde_json::Value as Json;

use super::item::Item;
use crate::body::Unreadable;
use crate::condition::{AlarmCondition, Subject as _};
use crate::id::{DEVICE_PLACEHOLDER, DeviceId};
use crate::level::Level;
use crate::telemetry::{InvalidReading, Measurement, Unjudged};
use crate::time::Timestamp;

/// A reason why a rule may miss an alarm.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Fault {
    pub kind: FaultKind,
    /// A sentence that does not name the device.
    pub text: String,
}

/// Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum FaultKind {
    NoMessage,
    /// No recent message has the fields.
    NoField,
    /// Earlier messages had the fields, but the last ones do not.
    FieldStopped,
    /// A value in the message or the twin is null or absent.
    MissingValue,
    WrongType,
    /// The rule names the topic of another device.
    OtherTopic,
    BadSensor,
    TooManySensors,
    BadTime,
    /// Only the dry runs of release 0.7 report this.
    SeveralSeries,
    /// Only the dry runs of release 0.7 report this.
    SeveralItems,
    /// The body cannot be decoded, or is too large.
    Unreadable,
    /// A reading is outside the range of its measurement.
    OutOfRange,
    /// Two sources of a measurement disagree. Since level 11.
    Conflict,
    /// A limit leaves no room for a sensor's window. Since level 11.
    TooManyWindows,
    /// Most windows hold one reading. Only dry runs report this, since level 11.
    SparseWindows,
    /// Filling the windows takes long. Only dry runs report this, since level 11.
    LargeWindows,
}

/// A device that a rule cannot judge.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UnjudgedDevice {
    pub device: DeviceId,
    pub sensor: String,
    pub fault: Fault,
    /// The time of the message with the fault, or [`Timestamp::NEVER`].
    pub at: Timestamp,
}

/// How many of its devices a rule on values can judge.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct CoverageCounts {
    pub judged: u64,
    pub unjudged: u64,
    /// The unjudged devices that do send the rule's fields, or did.
    pub faulty: u64,
    /// The devices without an alarm whose last message meets the condition, but came before the rule applied to it.
    pub meeting: u64,
    /// Whether some devices have yet to be examined.
    pub is_partial: bool,
}

impl Fault {
    pub fn stuck_clock() -> Self {
        FaultKind::BadTime.with_text(
            "a reading has the time of an earlier one with another value, and is skipped: is the clock stuck?",
        )
    }
}

impl CoverageCounts {
    pub fn merge(&mut self, other: Self) {
        self.judged += other.judged;
        self.unjudged += other.unjudged;
        self.faulty += other.faulty;
        self.meeting += other.meeting;
        self.is_partial |= other.is_partial;
    }
}

impl FaultKind {
    /// Returns the name in responses.
    pub fn name(self) -> &'static str {
        match self {
            Self::NoMessage => "noMessage",
            Self::NoField => "noField",
            Self::FieldStopped => "fieldStopped",
            Self::MissingValue => "missingValue",
            Self::WrongType => "wrongType",
            Self::OtherTopic => "otherTopic",
            Self::BadSensor => "badSensor",
            Self::TooManySensors => "tooManySensors",
            Self::BadTime => "badTime",
            Self::SeveralSeries => "severalSeries",
            Self::SeveralItems => "severalItems",
            Self::Unreadable => "unreadable",
            Self::OutOfRange => "outOfRange",
            Self::Conflict => "conflict",
            Self::TooManyWindows => "tooManyWindows",
            Self::SparseWindows => "sparseWindows",
            Self::LargeWindows => "largeWindows",
        }
    }

    pub fn with_text(self, text: impl Into<String>) -> Fault {
        Fault {
            kind: self,
            text: text.into(),
        }
    }
}

/// Returns why a condition is neither true nor false, or `None` if the message is about something else.
pub(super) fn of_undefined(
    condition: &AlarmCondition,
    item: &Item<'_, '_>,
    twin: &Json,
) -> Option<Fault> {
    if !condition.applies_to(item) {
        if let Some(cause) = item.reading.fault().filter(|_| condition.selects(item)) {
            return Some(of_unreadable(cause));
        }
        return other_topic(condition, item).or_else(|| unmatched_topic(condition, item));
    }
    if let Some(text) = condition.type_mismatch(item, twin) {
        return Some(FaultKind::WrongType.with_text(text));
    }
    if let Some(input) = condition.unusable_value(item) {
        let text = format!(
            "{:.128} is {:.64}",
            input.name,
            input.value(item, twin)?.to_string()
        );
        return Some(FaultKind::MissingValue.with_text(text));
    }
    let mut values = Vec::new();
    let mut absent = None;
    for input in &condition.inputs {
        let name = &input.name;
        match input.value(item, twin).as_deref() {
            Some(Json::Null) => {
                return Some(FaultKind::MissingValue.with_text(format!("{name:.128} is null")));
            }
            Some(value) => values.push(format!("{name} = {:.64}", value.to_string())),
            None if input.is_optional => {}
            None => absent = absent.or(Some(name)),
        }
    }
    match absent {
        _ if values.is_empty() => None,
        Some(name) => Some(FaultKind::MissingValue.with_text(format!("{name:.128} is missing"))),
        None => {
            let text = format!(
                "the rule cannot compare the types of {:.256}",
                values.join(", ")
            );
            Some(FaultKind::WrongType.with_text(text))
        }
    }
}

pub(super) fn of_unreadable(cause: &Unreadable) -> Fault {
    FaultKind::Unreadable.with_text(cause.to_string())
}

/// Explains an invalid reading of the measurement that a condition writes as `name`.
pub(super) fn of_reading(
    name: &str,
    measurement: &Measurement,
    cause: &InvalidReading,
    level: Level,
) -> Fault {
    let kind = match cause {
        InvalidReading::Null | InvalidReading::Undefined => FaultKind::MissingValue,
        InvalidReading::NotANumber(_) | InvalidReading::Nested => FaultKind::WrongType,
        InvalidReading::OutOfRange(_) => FaultKind::OutOfRange,
        InvalidReading::Conflict(_) if level >= Level::V0_8 => FaultKind::Conflict,
        InvalidReading::NoSensor | InvalidReading::Conflict(_) => FaultKind::BadSensor,
    };
    kind.with_text(format!("{name} {}", measurement.describe(cause)))
}

/// Explains why a rule with windows skips a reading, unless that is harmless.
pub(super) fn of_unjudged(cause: Unjudged) -> Option<Fault> {
    Some(match cause {
        Unjudged::Repeated => return None,
        Unjudged::StuckClock => Fault::stuck_clock(),
        Unjudged::Late => FaultKind::BadTime
            .with_text("a reading is older than the sensor's newest, so it is added to the window but not judged"),
        Unjudged::NoRoom => FaultKind::TooManyWindows
            .with_text("the device or its partition has too many windows, so this sensor raises no alarm"),
    })
}

/// Finds a field that the message would have if `{deviceId}` stood for another name, as when a gateway publishes for a
/// sensor that is not a device.
fn unmatched_topic(condition: &AlarmCondition, item: &Item<'_, '_>) -> Option<Fault> {
    let mut fields = condition.inputs.iter().filter_map(|input| input.field());
    let named = fields.find(|field| {
        let (Some((before, after)), Some(topic)) = (
            field.split_once(DEVICE_PLACEHOLDER),
            item.reading.message().and_then(|it| it.topic()),
        ) else {
            return false;
        };
        let ends = after.match_indices(['.', '[']).map(|(end, _)| end);
        topic.starts_with(before)
            && ends
                .chain([after.len()])
                .map(|end| after.split_at(end))
                .any(|(tail, path)| {
                    topic.ends_with(tail) && item.reading.field(&[topic, path].concat()).is_some()
                })
    })?;
    let series = item.reading.series();
    Some(FaultKind::OtherTopic.with_text(format!(
        "the field is sent on {series}, which {named:.128} does not match: use a measurement whose topic has {{sensor}}"
    )))
}

/// Finds a topic in the condition that would select the message if it had the sender's id in place of another.
fn other_topic(condition: &AlarmCondition, item: &Item<'_, '_>) -> Option<Fault> {
    let named = condition.topics.iter().find(|named| {
        let Some(message) = item.reading.message() else {
            return false;
        };
        let (topic, id) = (
            message.topic().unwrap_or_default(),
            message.sender.device.as_str(),
        );
        topic.match_indices(id).take(8).any(|(start, _)| {
            let (before, after) = (&topic[..start], &topic[start + id.len()..]);
            let Some(rest) = named.strip_prefix(before) else {
                return false;
            };
            let ends = rest
                .match_indices(|next: char| !next.is_alphanumeric())
                .map(|(end, _)| end);
            let mut splits = ends.chain([rest.len()]).map(|end| rest.split_at(end));
            splits.any(|(other, tail)| {
                let is_topic = tail == after || tail.ends_with('/') && after.starts_with(tail);
                let is_field = || {
                    condition
                        .inputs
                        .iter()
                        .any(|input| input.field() == Some(named.as_str()))
                        && item.reading.field(&[before, id, tail].concat()).is_some()
                };
                !other.is_empty()
                    && other != id
                    && !other.contains(['/', '{'])
                    && (is_topic && condition.finds_field(item) || is_field())
            })
        })
    })?;
    let series = item.reading.series();
    Some(FaultKind::OtherTopic.with_text(format!(
        "the field is sent on {series}, but the rule names {named:.128}: in field('…'), write {{deviceId}} for the id"
    )))
}
