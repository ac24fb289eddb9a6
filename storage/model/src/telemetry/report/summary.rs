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
    pub(super) stats: ReadingStats,
    pub(super) sum: f64,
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
    pub(super) fn push(&mut self, time: Timestamp, value: f64) {
        self.append(&Readings::of(time, value));
    }

    /// Adds readings of the same sensor.
    pub(super) fn append(&mut self, later: &Readings) {
        match &mut self.readings {
            Some(all) => all.append(later),
            None => self.readings = Some(*later),
        }
    }

    /// Adds the same step of other sensors.
    pub(super) fn merge(&mut self, other: &Self) {
        self.increase += other.increase;
        self.sensors += other.sensors;
        self.resets += other.resets;
        self.is_doubtful |= other.is_doubtful;
        match (&mut self.readings, other.readings) {
            (Some(all), Some(other)) => all.merge(&other),
            (all, other) => *all = all.or(other),
        }
    }

    pub(super) fn value(&self, aggregate: Aggregate) -> Option<f64> {
        match aggregate {
            Aggregate::Increase => Some(round_sum(self.increase)),
            _ => Readings::value(self.readings.as_ref(), aggregate),
        }
    }
}

impl Readings {
    pub(super) fn of(time: Timestamp, value: f64) -> Self {
        Self {
            stats: ReadingStats::of(value),
            sum: value,
            first: (time, value),
            last: (time, value),
        }
    }

    /// Adds a reading, which follows those with the same time.
    pub(super) fn push(&mut self, time: Timestamp, value: f64) {
        self.append(&Self::of(time, value));
    }

    fn append(&mut self, later: &Self) {
        self.stats.merge(later.stats);
        self.sum += later.sum;
        if later.first.0 < self.first.0 {
            self.first = later.first;
        }
        if later.last.0 >= self.last.0 {
            self.last = later.last;
        }
    }

    /// Adds other readings. Of simultaneous ones, the lowest is first and the highest last.
    pub(super) fn merge(&mut self, other: &Self) {
        self.stats.merge(other.stats);
        self.sum += other.sum;
        if other.first < self.first {
            self.first = other.first;
        }
        if other.last > self.last {
            self.last = other.last;
        }
    }

    /// Computes an aggregate that depends only on these readings.
    pub(super) fn value(readings: Option<&Self>, aggregate: Aggregate) -> Option<f64> {
        Some(match aggregate {
            Aggregate::Avg => readings?.stats.mean(),
            Aggregate::Min => readings?.stats.min,
            Aggregate::Max => readings?.stats.max,
            Aggregate::Sum => round_sum(readings?.sum),
            Aggregate::Count => readings.map_or(0, |it| it.stats.count) as f64,
            Aggregate::First => readings?.first.1,
            Aggregate::Last => readings?.last.1,
            Aggregate::Increase => return None,
        })
    }
}

/// A whole number has no error to hide.
fn round_sum(sum: f64) -> f64 {
    if sum.fract() == 0.0 { sum } else { round(sum) }
}
