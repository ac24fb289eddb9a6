//! The recent readings of one sensor, as the aggregates of slices of time.
//!
//! A slice is a twelfth of the window's length, and is aligned to the epoch. A window consists of the slice of its end and
//! the twelve before it.

use std::time::Duration;

use super::increase::decimal_scale;
use super::summary::{Aggregate, Readings};
use crate::condition::WindowFunction;
use crate::telemetry::{MAX_SKEW, SensorReading};
use crate::time::Timestamp;

const SLICES: u32 = 12;

/// One sensor's readings in a window. All methods must be given the same length.
#[derive(Debug, Default)]
pub struct SensorWindow {
    /// The slices that have readings, oldest first.
    slices: Vec<Readings>,
    /// The newest time by the sensor's own clock.
    own_time: Timestamp,
    has_dropped: bool,
}

/// The aggregates of a window at one time.
#[derive(Debug, Clone, Copy, Default)]
pub struct WindowSummary(Option<Readings>);

/// Why a rule with windows does not judge a valid reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unjudged {
    /// It was judged before.
    Repeated,
    /// It has the time of the newest reading, and another value.
    StuckClock,
    /// It is older than the newest reading.
    Late,
    /// A limit leaves no room for its window.
    NoRoom,
}

impl SensorWindow {
    /// Returns how long before the end of a window its readings can have arrived.
    pub fn reach(length: Duration) -> Duration {
        length + length / SLICES + MAX_SKEW
    }

    /// Adds a valid reading, unless it repeats an earlier one. Calls `is_repeat` only if the slices cannot tell that.
    ///
    /// # Errors
    /// Says why the window must not be judged at this reading.
    pub fn add(
        &mut self,
        length: Duration,
        (reading, value): (&SensorReading, f64),
        arrived_at: Timestamp,
        is_repeat: impl FnOnce() -> bool,
    ) -> Result<(), Unjudged> {
        if self.newest().since(arrived_at) > MAX_SKEW {
            // The hub's clock has been set back.
            *self = Self::default();
        }
        if reading.clock.is_own() {
            let is_covered = |it: &Readings| (it.first.0..=it.last.0).contains(&reading.time);
            let is_shifted = reading.time != reading.own_time;
            match self.slices.last() {
                Some(last) if reading.own_time == self.own_time => {
                    let is_same = last.last.1 == value;
                    return Err(if is_same {
                        Unjudged::Repeated
                    } else {
                        Unjudged::StuckClock
                    });
                }
                _ if reading.own_time < self.own_time
                    && (is_shifted || self.slices.iter().any(is_covered))
                    && is_repeat() =>
                {
                    return Err(Unjudged::Repeated);
                }
                _ => {}
            }
        }
        let is_late = reading.time < self.newest();
        self.insert(length, reading, value);
        if is_late { Err(Unjudged::Late) } else { Ok(()) }
    }

    /// Returns the time of the newest reading, or [`Timestamp::NEVER`].
    pub fn newest(&self) -> Timestamp {
        self.slices.last().map_or(Timestamp::NEVER, |it| it.last.0)
    }

    /// Returns whether the window holds a single reading. `None` if the sensor has sent only one.
    pub fn is_single(&self) -> Option<bool> {
        let is_single = matches!(self.slices.as_slice(), [only] if only.stats.count == 1);
        (self.has_dropped || !is_single).then_some(is_single)
    }

    /// Returns the aggregates of the window that ends in the slice of `end`.
    pub fn summary(&self, length: Duration, end: Timestamp) -> WindowSummary {
        let last = slice_of(end, length);
        let wanted = last.saturating_sub(SLICES.into())..=last;
        let slices = self.slices.iter().copied();
        let slices = slices.filter(|it| wanted.contains(&slice_of(it.first.0, length)));
        WindowSummary(slices.reduce(|mut all, next| {
            all.merge(&next);
            all
        }))
    }

    fn insert(&mut self, length: Duration, reading: &SensorReading, value: f64) {
        let number = |slice: &Readings| slice_of(slice.first.0, length);
        if reading.clock.is_own() {
            self.own_time = self.own_time.max(reading.own_time);
        }
        let own = slice_of(reading.time, length);
        match self.slices.binary_search_by_key(&own, number) {
            Ok(index) => self.slices[index].push(reading.time, value),
            Err(index) => {
                self.slices.reserve_exact(1);
                self.slices.insert(index, Readings::of(reading.time, value));
                let first = slice_of(self.newest(), length).saturating_sub(SLICES.into());
                let outdated = self.slices.partition_point(|it| number(it) < first);
                self.has_dropped |= outdated > 0;
                self.slices.drain(..outdated);
            }
        }
    }
}

impl WindowSummary {
    pub(crate) fn value(&self, function: WindowFunction) -> Option<f64> {
        let aggregate = match function {
            WindowFunction::Avg => Aggregate::Avg,
            WindowFunction::Min => Aggregate::Min,
            WindowFunction::Max => Aggregate::Max,
            WindowFunction::Sum => Aggregate::Sum,
            WindowFunction::Count => Aggregate::Count,
            WindowFunction::Last => Aggregate::Last,
            WindowFunction::Change => {
                let Readings { first, last, .. } = self.0.filter(|it| it.stats.count > 1)?;
                let scale = decimal_scale(first.1.abs().max(last.1.abs()));
                return Some(((last.1 - first.1) * scale).round() / scale);
            }
        };
        Readings::value(self.0.as_ref(), aggregate)
    }
}

fn slice_of(time: Timestamp, length: Duration) -> u64 {
    time.0.saturating_mul(SLICES.into()) / length.as_millis() as u64
}
