//! Downsamples numeric fields into steps of equal length.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use bincode::{Decode, Encode};
use serde_json::Value;

use super::fields::{MAX_NAME_BYTES, visit_fields};
use crate::event::Record;
use crate::nearest::{Reach, nearest};
use crate::time::Timestamp;

/// The number of other field names that are remembered for suggestions.
const MAX_OTHER_NAMES: usize = 256;
/// The divisor that keeps a sum from overflowing: a power of two greater than any possible count of values.
const SCALE: f64 = (1u64 << 40) as f64;

/// The aggregates of some fields in each step that has a value. Steps are aligned to the Unix epoch.
#[derive(Debug, Clone, Encode, Decode)]
#[non_exhaustive]
pub struct Series {
    fields: Vec<String>,
    step_ms: u64,
    /// The aggregates, keyed by the step's start time and the field's index in `fields`.
    points: BTreeMap<(Timestamp, usize), Aggregates>,
    /// The indexes of the fields that some message has, whatever their type.
    seen: BTreeSet<usize>,
    other_names: BTreeSet<String>,
    /// The number of ignored bodies, and of requested values that are neither numbers nor booleans.
    pub ignored: u64,
}

/// The aggregates of one field in one step.
#[derive(Debug, Clone, Copy, Encode, Decode)]
#[non_exhaustive]
pub struct Aggregates {
    pub count: u64,
    pub min: f64,
    pub max: f64,
    pub last: f64,
    /// Infinite after an overflow.
    pub sum: f64,
    /// The sum divided by `SCALE`, which cannot overflow.
    scaled_sum: f64,
}

impl Series {
    /// The maximum total number of points. A point holds the aggregates of one field in one step.
    pub const MAX_POINTS: usize = 10_000;
    /// The maximum length of a field's name.
    pub const MAX_NAME_BYTES: usize = MAX_NAME_BYTES;

    /// Returns an empty series of distinct `fields`.
    pub fn new(fields: Vec<String>, step: Duration) -> Self {
        Self {
            fields,
            step_ms: u64::try_from(step.as_millis()).unwrap_or(u64::MAX),
            points: BTreeMap::new(),
            seen: BTreeSet::new(),
            other_names: BTreeSet::new(),
            ignored: 0,
        }
    }

    /// Adds a message; call this from newest to oldest. Returns `Break` once there are too many points.
    pub fn add(&mut self, time: Timestamp, record: &Record) -> ControlFlow<()> {
        let start = Timestamp(time.0 - time.0 % self.step_ms.max(1));
        let is_read = visit_fields(record, &mut |name, value| {
            self.add_value(start, name, value)
        });
        self.ignored += u64::from(!is_read);
        if self.has_too_many_points() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn add_value(&mut self, start: Timestamp, name: &str, value: &Value) {
        let Some(index) = self.fields.iter().position(|field| field == name) else {
            if self.other_names.len() < MAX_OTHER_NAMES && !self.other_names.contains(name) {
                self.other_names.insert(name.to_owned());
            }
            return;
        };
        self.seen.insert(index);
        match value.as_f64().or_else(|| value.as_bool().map(f64::from)) {
            Some(number) => {
                self.points
                    .entry((start, index))
                    .and_modify(|point| point.add_older(number))
                    .or_insert_with(|| Aggregates::of(number));
            }
            None => self.ignored += 1,
        }
    }

    /// Returns whether [`Series::MAX_POINTS`] was exceeded, which leaves the series incomplete.
    pub fn has_too_many_points(&self) -> bool {
        self.points.len() > Self::MAX_POINTS
    }

    /// Returns each point's start, field and aggregates, oldest first.
    pub fn points(&self) -> impl Iterator<Item = (Timestamp, &str, &Aggregates)> {
        self.points.iter().filter_map(|((start, index), point)| {
            Some((*start, self.fields.get(*index)?.as_str(), point))
        })
    }

    /// Returns the fields that no message has, each with the most similar name that occurs.
    pub fn unknown_fields(&self) -> Vec<(&str, Option<&str>)> {
        let fields = self.fields.iter().map(String::as_str).enumerate();
        let (seen, unknown): (Vec<_>, Vec<_>) =
            fields.partition(|(index, _)| self.seen.contains(index));
        let mut names: Vec<&str> = seen.into_iter().map(|(_, name)| name).collect();
        names.extend(self.other_names.iter().map(String::as_str));
        unknown
            .into_iter()
            .map(|(_, field)| (field, nearest(field, names.iter().copied(), Reach::Related)))
            .collect()
    }
}

impl Aggregates {
    fn of(value: f64) -> Self {
        Self {
            count: 1,
            min: value,
            max: value,
            last: value,
            sum: value,
            scaled_sum: value / SCALE,
        }
    }

    fn add_older(&mut self, value: f64) {
        self.count += 1;
        self.min = self.min.min(value);
        self.max = self.max.max(value);
        self.sum += value;
        self.scaled_sum += value / SCALE;
    }

    /// Returns the arithmetic mean.
    pub fn average(&self) -> f64 {
        let mean = if self.sum.is_finite() {
            self.sum / self.count as f64
        } else {
            self.scaled_sum / self.count as f64 * SCALE
        };
        // Rounding can put the mean of equal values just outside their range.
        mean.max(self.min).min(self.max)
    }
}
