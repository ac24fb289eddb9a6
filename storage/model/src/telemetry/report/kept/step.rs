//! The summary of one sensor and step, and a reading on its way into one.

use bincode::{Decode, Encode};

use crate::body::{Decoders, Unreadable};
use crate::event::Record;
use crate::id::{Generation, PartitionId};
use crate::sequence::SequenceNumber;
use crate::telemetry::report::Caveat;
use crate::telemetry::report::increase::is_reset;
use crate::telemetry::report::summary::Readings;
use crate::telemetry::{Measurement, SensorReading};
use crate::time::Timestamp;

/// The caveats that a summary counts. They are encoded by position.
pub(super) const CAVEATS: [Caveat; 7] = [
    Caveat::UnreadableMessage,
    Caveat::InvalidReading,
    Caveat::Conflict,
    Caveat::BadTime,
    Caveat::Skipped,
    Caveat::ExcessSensor,
    Caveat::Erased,
];

/// The event that has a reading.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub struct EventOrigin {
    pub partition: PartitionId,
    pub sequence: SequenceNumber,
    /// That of the device, or of its module.
    pub generation: Generation,
    pub arrived_at: Timestamp,
    created_at: Option<Timestamp>,
}

/// A reading that may not be in a summary yet, or the reason why there is none.
#[derive(Debug, Clone, Encode, Decode)]
pub struct PendingReading {
    pub origin: EventOrigin,
    pub sensor: String,
    pub time: Timestamp,
    pub(super) value: Option<f64>,
    pub(super) caveat: Option<Caveat>,
    /// Whether a repeat would have the same time.
    pub(super) is_timed: bool,
    pub(super) source: u8,
}

/// What one sensor has sent for one step.
#[derive(Debug, Clone, Copy, Default)]
pub struct StepSummary {
    /// That of the first reading, or else of a caveat.
    pub(super) time: Timestamp,
    pub(super) readings: Option<Readings>,
    /// The count of each of [`CAVEATS`].
    pub(super) caveats: [u32; CAVEATS.len()],
    /// The oldest [revision](crate::telemetry::Keep::revision) that has contributed. For unreadable messages, it
    /// identifies the [decoders](revision_of) instead.
    pub(super) revision: u32,
    /// Whether the readings may not be those of a counter that has kept counting, or are of several revisions.
    pub(super) has_reset: bool,
    /// The earliest [creation time](Record::creation_time) of the messages. One after `time` is not stored.
    pub(super) created_at: Option<Timestamp>,
}

impl EventOrigin {
    pub fn new(
        (partition, sequence): (PartitionId, SequenceNumber),
        arrived_at: Timestamp,
        record: &Record,
    ) -> Self {
        Self {
            partition,
            sequence,
            generation: record.generation(),
            arrived_at,
            created_at: record.creation_time(arrived_at),
        }
    }
}

impl PendingReading {
    /// The name under which a device's unreadable messages are counted. It is longer than that of any sensor.
    pub const UNREADABLE_SENSOR: &str =
        match str::from_utf8(&[b'?'; Measurement::MAX_SENSOR_BYTES + 1]) {
            Ok(name) => name,
            Err(_) => unreachable!(),
        };

    /// Converts what a measurement has found in a message.
    pub fn all_of(
        origin: EventOrigin,
        found: Result<Vec<SensorReading>, &Unreadable>,
    ) -> impl Iterator<Item = Self> + use<> {
        let unreadable = found.is_err().then(|| Self {
            origin,
            sensor: Self::UNREADABLE_SENSOR.to_owned(),
            time: origin.arrived_at,
            value: None,
            caveat: Some(Caveat::UnreadableMessage),
            is_timed: false,
            source: 0,
        });
        let readings = found.unwrap_or_default().into_iter().map(move |it| Self {
            origin,
            time: it.time,
            caveat: match it.value {
                Ok(_) => it.time_fault().map(|_| Caveat::BadTime),
                Err(_) => Some(Caveat::InvalidReading),
            },
            is_timed: it.clock.is_own() && it.time == it.own_time,
            source: it.source as u8,
            value: it.value.ok(),
            sensor: it.sensor,
        });
        readings.chain(unreadable)
    }

    /// Turns the reading of a sensor beyond the limit into a caveat of the device.
    pub fn skip(&mut self) {
        self.sensor.clear();
        self.replace_by(Caveat::ExcessSensor);
    }

    pub(super) fn replace_by(&mut self, caveat: Caveat) {
        (self.value, self.caveat) = (None, Some(caveat));
    }
}

impl StepSummary {
    pub(super) fn of(reading: &PendingReading, revision: u32) -> Self {
        Self {
            time: reading.time,
            readings: reading.value.map(|value| Readings::of(reading.time, value)),
            caveats: CAVEATS.map(|it| (reading.caveat == Some(it)).into()),
            revision,
            has_reset: false,
            created_at: reading.origin.created_at,
        }
    }

    /// Returns the times of the first and the last reading.
    pub fn times(&self) -> [Timestamp; 2] {
        [self.time, self.readings.map_or(self.time, |it| it.last.0)]
    }

    /// Returns whether the summary may have a reading or a message from before a time.
    pub(super) fn predates(&self, time: Timestamp) -> bool {
        self.time < time || self.created_at.is_some_and(|it| it < time)
    }

    /// Returns the mark of a step whose readings were erased.
    pub(super) fn erased(time: Timestamp, revision: u32) -> Self {
        Self {
            time,
            caveats: CAVEATS.map(|it| (it == Caveat::Erased).into()),
            revision,
            ..Self::default()
        }
    }

    pub fn is_erased(&self) -> bool {
        self.readings.is_none() && self.count(Caveat::Erased) > 0
    }

    /// Adds the summary of one reading.
    pub(super) fn add(&mut self, single: &Self) {
        for (all, more) in self.caveats.iter_mut().zip(single.caveats) {
            *all = all.saturating_add(more);
        }
        self.has_reset |= self.revision != single.revision;
        self.revision = self.revision.min(single.revision);
        self.created_at = self.created_at.into_iter().chain(single.created_at).min();
        let Some((time, value)) = single.readings.map(|it| it.first) else {
            return;
        };
        let Some(all) = &mut self.readings else {
            (self.time, self.readings) = (time, single.readings);
            return;
        };
        self.has_reset |= if time >= all.last.0 {
            is_reset(all.last.1, value)
        } else if time < all.first.0 {
            is_reset(value, all.first.1)
        } else {
            is_reset(all.stats.max, value) || is_reset(value, all.stats.min)
        };
        all.push(time, value);
        self.time = all.first.0;
    }

    pub(super) fn count(&self, caveat: Caveat) -> u32 {
        let mut counts = CAVEATS.into_iter().zip(self.caveats);
        counts.find(|it| it.0 == caveat).map_or(0, |it| it.1)
    }
}

/// Returns a number that changes with the decoders.
pub(super) fn revision_of(decoders: &Decoders) -> u32 {
    decoders.version().map_or(0, |it| it.0 as u32)
}
