//! The aggregates of one step.

use bincode::{Decode, Encode};

use crate::telemetry::ReadingStats;
use crate::telemetry::measurement::round;
use crate::time::Timestamp;

/// A value that a report computes for each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Aggregate {
    Avg,
    Min,
    Max,
    Sum,
    Count,
    First,
    Last,
    Increase,
}

/// One step of one or more sensors.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub(super) struct Summary {
    pub(super) readings: Option<Readings>,
    pub(super) increase: f64,
    pub(super) sensors: u32,
    /// The resets whose first reading ends the step or is in it.
    pub(super) resets: u32,
    /// Whether the step has a doubtful reading, or a part of a doubtful rise.
    pub(super) is_doubtful: bool,
}

#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(super) struct Readings {
    stats: ReadingStats,
    sum: f64,
    pub(super) first: (Timestamp, f64),
    pub(super) last: (Timestamp, f64),
}

impl Aggregate {
    pub const ALL: [Self; 8] = [
        Self::Avg,
        Self::Min,
        Self::Max,
        Self::Sum,
        Self::Count,
        Self::First,
        Self::Last,
        Self::Increase,
    ];

    pub fn name(self) -> &'static str {
        [
            "avg", "min", "max", "sum", "count", "first", "last", "increase",
        ][self as usize]
    }
}

impl Summary {
    /// Adds a reading that is no older than those before it.
    pub(super) fn push(&mut self, time: Timestamp, value: f64) {
        let (stats, last) = (ReadingStats::of(value), (time, value));
        match &mut self.readings {
            Some(all) => {
                all.stats.merge(stats);
                (all.sum, all.last) = (all.sum + value, last);
            }
            None => {
                self.readings = Some(Readings {
                    stats,
                    sum: value,
                    first: last,
                    last,
                })
            }
        }
    }

    /// Adds the same step of other sensors. Of simultaneous readings, the lowest is first and the highest last.
    pub(super) fn merge(&mut self, other: &Self) {
        self.increase += other.increase;
        self.sensors += other.sensors;
        self.resets += other.resets;
        self.is_doubtful |= other.is_doubtful;
        match (&mut self.readings, other.readings) {
            (Some(all), Some(other)) => {
                all.stats.merge(other.stats);
                all.sum += other.sum;
                all.first = if other.first < all.first {
                    other.first
                } else {
                    all.first
                };
                all.last = if other.last > all.last {
                    other.last
                } else {
                    all.last
                };
            }
            (all, other) => *all = all.or(other),
        }
    }

    pub(super) fn value(&self, aggregate: Aggregate) -> Option<f64> {
        Some(match aggregate {
            Aggregate::Avg => self.readings?.stats.mean(),
            Aggregate::Min => self.readings?.stats.min,
            Aggregate::Max => self.readings?.stats.max,
            Aggregate::Sum => round_sum(self.readings?.sum),
            Aggregate::Count => self.readings.map_or(0, |it| it.stats.count) as f64,
            Aggregate::First => self.readings?.first.1,
            Aggregate::Last => self.readings?.last.1,
            Aggregate::Increase => round_sum(self.increase),
        })
    }
}

/// A whole number has no error to hide.
fn round_sum(sum: f64) -> f64 {
    if sum.fract() == 0.0 { sum } else { round(sum) }
}
