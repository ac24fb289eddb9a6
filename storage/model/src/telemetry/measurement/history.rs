//! Collects a page of a device's readings, or their aggregates.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::time::Duration;

use bincode::{Decode, Encode};

use super::{Measurement, round};
use crate::body::{Decoders, Payload, Unreadable};
use crate::codec::Transient;
use crate::event::Record;
use crate::id::Generation;
use crate::telemetry::Fields;
use crate::time::Timestamp;

/// The readings of one measurement in some of a device's messages.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadingHistory {
    measurement: Measurement,
    times: Range<Timestamp>,
    /// Only until the upgrade to 0.8 is finished, after which a [report](crate::telemetry::Report) serves steps.
    step: Option<Duration>,
    /// Senders with a lower generation belong to a deleted device with the same id.
    generation: Generation,
    /// By time and sensor. Without a step, the last part combines the sensor's own time and the source, or else is a
    /// descending counter that keeps the readings of one time apart.
    entries: BTreeMap<(Timestamp, String, usize), ReadingStats>,
    pub invalid: u64,
    /// The first and the last part of the key in `entries`, for each sensor and own time.
    timed: Transient<BTreeMap<(String, Timestamp), (Timestamp, usize)>>,
}

/// The aggregates of one or more readings.
#[derive(Debug, Clone, Copy, PartialEq, Encode, Decode)]
pub struct ReadingStats {
    mean: f64,
    pub min: f64,
    pub max: f64,
    pub count: u64,
}

impl ReadingHistory {
    /// It exceeds the number of values in one message.
    pub const MAX_ENTRIES: usize = 10_000;

    /// Selects the readings whose own time is within `times`.
    pub fn new(
        measurement: Measurement,
        times: Range<Timestamp>,
        step: Option<Duration>,
        generation: Generation,
    ) -> Self {
        Self {
            measurement,
            times,
            step,
            generation,
            entries: BTreeMap::new(),
            invalid: 0,
            timed: Transient::default(),
        }
    }

    /// Adds a message that is older than all before it, or breaks if the page may have no room for its readings.
    pub fn add(&mut self, at: Timestamp, record: &Record, decoders: &Decoders) -> ControlFlow<()> {
        if record.generation() < self.generation || !self.measurement.may_read(&Payload::of(record))
        {
            return ControlFlow::Continue(());
        }
        let mut readings = match Fields::of(record, decoders) {
            Ok(fields) => self.measurement.extract(record, &fields, at),
            Err(cause) => {
                self.invalid += u64::from(cause != Unreadable::Binary);
                Vec::new()
            }
        };
        readings.retain(|reading| self.times.contains(&reading.time));
        if self.entries.len() + readings.len() > Self::MAX_ENTRIES {
            return ControlFlow::Break(());
        }
        for reading in readings.into_iter().rev() {
            let Ok(value) = reading.value else {
                self.invalid += 1;
                continue;
            };
            let time = reading.time.0;
            let key = match self.step.map(|step| step.as_millis().max(1) as u64) {
                Some(step) => (Timestamp(time - time % step), reading.sensor, 0),
                None if reading.clock.is_own() => {
                    let identity = (reading.sensor.clone(), reading.own_time);
                    let origin =
                        reading.own_time.0 as usize * Measurement::MAX_SOURCES + reading.source;
                    // This reading has arrived first, so it replaces a repeat, unless that is of an earlier source.
                    if let Some(&(time, other)) = self.timed.0.get(&identity) {
                        if other < origin {
                            continue;
                        }
                        let repeat = self.entries.remove(&(time, reading.sensor.clone(), other));
                        self.invalid += u64::from(repeat.is_some_and(|it| it.min != value));
                    }
                    self.timed.0.insert(identity, (reading.time, origin));
                    (reading.time, reading.sensor, origin)
                }
                None => (
                    reading.time,
                    reading.sensor,
                    Self::MAX_ENTRIES - self.entries.len(),
                ),
            };
            let stats = ReadingStats::of(value);
            self.entries
                .entry(key)
                .and_modify(|sum| sum.merge(stats))
                .or_insert(stats);
        }
        ControlFlow::Continue(())
    }

    /// Returns the time, the sensor, the sensor's own time with its source, and the values of each entry, newest first.
    pub fn entries(
        &self,
    ) -> impl Iterator<Item = (Timestamp, &str, Option<(Timestamp, usize)>, ReadingStats)> {
        self.entries
            .iter()
            .rev()
            .map(|((time, sensor, last), stats)| {
                let own_time = Timestamp((last / Measurement::MAX_SOURCES) as u64);
                let origin = (*last > Self::MAX_ENTRIES)
                    .then_some((own_time, last % Measurement::MAX_SOURCES));
                (*time, sensor.as_str(), origin, *stats)
            })
    }
}

impl ReadingStats {
    pub fn new(mean: f64, min: f64, max: f64, count: u64) -> Self {
        Self {
            mean,
            min,
            max,
            count,
        }
    }

    pub(crate) fn of(value: f64) -> Self {
        Self::new(value, value, value, 1)
    }

    pub fn merge(&mut self, other: Self) {
        self.count += other.count;
        // A sum could overflow.
        let share = other.count as f64 / self.count as f64;
        self.mean = self.mean * (1.0 - share) + other.mean * share;
        (self.min, self.max) = (self.min.min(other.min), self.max.max(other.max));
    }

    pub fn mean(&self) -> f64 {
        round(self.mean).clamp(self.min, self.max)
    }
}
