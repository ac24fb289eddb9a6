//! Collects a page of a device's readings, or their aggregates.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::time::Duration;

use bincode::{Decode, Encode};

use super::{Measurement, round};
use crate::event::Record;
use crate::id::Generation;
use crate::telemetry::Fields;
use crate::time::Timestamp;

/// The readings of one measurement in some of a device's messages.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadingHistory {
    measurement: Measurement,
    times: Range<Timestamp>,
    step: Option<Duration>,
    /// Senders with a lower generation belong to a deleted device with the same id.
    generation: Generation,
    /// By time and sensor. Without a step, a descending counter keeps the readings of one time apart.
    entries: BTreeMap<(Timestamp, String, usize), ReadingStats>,
    pub invalid: u64,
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
        }
    }

    /// Adds a message that is older than all before it, or breaks if the page may have no room for its readings.
    pub fn add(&mut self, at: Timestamp, record: &Record) -> ControlFlow<()> {
        let Ok(event) = record.event() else {
            return ControlFlow::Continue(());
        };
        if record.generation().get() < self.generation.get() {
            return ControlFlow::Continue(());
        }
        let Some(fields) = Fields::with_non_finite(&event) else {
            // It has too many values or levels.
            self.invalid += u64::from(matches!(event.body.first(), Some(b'{' | b'[')));
            return ControlFlow::Continue(());
        };
        let mut readings = self.measurement.extract(record, fields.body(), at);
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

    /// Returns the time, the sensor and the values of each entry, newest first.
    pub fn entries(&self) -> impl Iterator<Item = (Timestamp, &str, ReadingStats)> {
        let all = self.entries.iter().rev();
        all.map(|((time, sensor, _), stats)| (*time, sensor.as_str(), *stats))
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

    pub(super) fn of(value: f64) -> Self {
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
