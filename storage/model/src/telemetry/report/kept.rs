//! The summaries of a kept measurement, which outlive its events.
//!
//! ```text
//!  message ─► PendingReading ─► SummaryRow::accept ─► StepSummary of one reading ─┬─► SummaryRow::add
//!                               (drops repeats)                                   └─► a report
//! ```
//!
//! A row holds consecutive steps of one sensor, and the position in the stream up to which it has their readings. Reading
//! an event again therefore changes nothing, whether a new leader does it or a report.

mod encoding;
mod row;
mod sensor;
mod step;

use std::time::Duration;

use bincode::{Decode, Encode};

pub use self::row::SummaryRow;
pub use self::step::{EventOrigin, PendingReading, StepSummary};
use super::{ReadingQuery, StepLength};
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
const BYTES_PER_STEP: f64 = 12.0;

/// How a measurement is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Keep {
    /// Tells its summaries from those of any other, also of an earlier measurement with its name.
    pub id: Timestamp,
    pub period: Duration,
    pub step: Duration,
    /// Counts the changes of the definition that can change readings.
    pub revision: u32,
}

/// How well summaries can answer a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fit {
    Exact,
    /// The range or the zone may cut a kept step, or the range begins before the kept period.
    Partial,
    /// The query's step does not consist of kept steps.
    None,
}

impl Keep {
    pub const DEFAULT_STEP: Duration = Duration::from_mins(5);
    /// The maximum number of one device's sensors that have summaries.
    pub const MAX_SENSORS: usize = 1024;

    /// # Errors
    /// Says which periods and steps are valid.
    pub fn check(&self) -> Result<(), String> {
        if !(DAY..=MAX_DAYS * DAY).contains(&self.period) {
            return Err("keep.for must be from 1day to 10years".to_owned());
        }
        if !STEPS.contains(&self.step) {
            return Err("keep.step must be 1m, 5m or 1h".to_owned());
        }
        Ok(())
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

    pub fn fit(&self, query: &ReadingQuery, now: Timestamp) -> Fit {
        let (start, end) = (query.times.start, query.times.end.min(now));
        let is_aligned = |time: Timestamp| time.0.is_multiple_of(self.step_millis());
        let has_aligned_step = |time| is_aligned(query.step_at(time).start);
        match query.steps.length {
            Some(StepLength::Millis(it)) if !it.is_multiple_of(self.step_millis()) => Fit::None,
            _ if start >= now.saturating_sub(self.period)
                && is_aligned(start)
                && (is_aligned(end) || now.since(end) < Duration::from_secs(1))
                && has_aligned_step(start)
                && has_aligned_step(end) =>
            {
                Fit::Exact
            }
            _ => Fit::Partial,
        }
    }

    fn step_at(&self, time: Timestamp) -> u64 {
        time.0 / self.step_millis()
    }

    fn step_millis(&self) -> u64 {
        self.step.as_millis().max(1) as u64
    }
}
