//! How long a measurement's summaries are kept, and how time is divided into their steps and rows.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};

use super::Measurement;
use super::clock::MAX_SKEW;
use crate::time::Timestamp;

/// A larger row would be more compact, but each pass would rewrite more of it.
const STEPS_PER_ROW: u64 = 96;
const STEPS: [Duration; 3] = [
    Duration::from_mins(1),
    Keep::DEFAULT_STEP,
    Duration::from_hours(1),
];
const DAY: Duration = Duration::from_hours(24);
const MAX_DAYS: u32 = 3653;
/// The size of a step with noisy readings. Steady ones take less.
const BYTES_PER_STEP: f64 = 13.0;

/// How a measurement is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Keep {
    /// Tells its summaries from those of any other, also of an earlier measurement with its name.
    pub id: Timestamp,
    pub period: Duration,
    pub step: Duration,
    /// Counts the changes of the definition that can change readings.
    pub revision: u32,
    /// The time of the last such change. Earlier readings may have been read differently, or not at all.
    pub changed_at: Timestamp,
}

impl Keep {
    pub const DEFAULT_STEP: Duration = Duration::from_mins(5);
    /// The maximum number of one device's sensors that have summaries.
    pub const MAX_SENSORS: usize = 1024;

    /// Returns the kept ones of these measurements, with their names.
    pub(crate) fn among(
        all: &BTreeMap<String, Measurement>,
    ) -> impl Iterator<Item = (&str, &Measurement, Self)> {
        all.iter()
            .filter_map(|(name, it)| Some((name.as_str(), it, *it.keep.get()?)))
    }

    /// Checks a period and a step, and returns the period rounded up to whole days.
    ///
    /// # Errors
    /// Says which are valid.
    pub fn check(period: Duration, step: Duration) -> Result<Duration, String> {
        if !(DAY..=MAX_DAYS * DAY).contains(&period) {
            return Err("keep.for must be from 1day to 10years".to_owned());
        }
        if !STEPS.contains(&step) {
            return Err("keep.step must be 1m, 5m or 1h".to_owned());
        }
        Ok(Duration::from_secs(
            period.as_secs().next_multiple_of(DAY.as_secs()),
        ))
    }

    /// Records a change of the definition. A reading that has just arrived may be ahead of `now`.
    pub(crate) fn revise(&mut self, now: Timestamp) {
        self.revision += 1;
        self.changed_at = self.changed_at.max(now.saturating_add(MAX_SKEW));
    }

    /// Returns the number of the row that holds a time.
    pub fn row_at(&self, time: Timestamp) -> u32 {
        u32::try_from(self.step_at(time) / STEPS_PER_ROW).unwrap_or(u32::MAX)
    }

    pub fn start_of_row(&self, row: u32) -> Timestamp {
        Timestamp(u64::from(row) * STEPS_PER_ROW * self.step_millis())
    }

    /// Estimates the size of a sensor's summaries once the period has passed, if it sends in every step.
    pub fn bytes_per_sensor(period: Duration, step: Duration) -> u64 {
        (period.div_duration_f64(step) * BYTES_PER_STEP) as u64
    }

    pub(crate) fn step_at(&self, time: Timestamp) -> u64 {
        time.0 / self.step_millis()
    }

    pub(crate) fn step_millis(&self) -> u64 {
        self.step.as_millis().max(1) as u64
    }
}
