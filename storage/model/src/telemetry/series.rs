//! Downsamples numeric fields into steps of equal length.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use bincode::{Decode, Encode};
use ring::digest::{SHA256, digest};
use serde_json::Value;

use super::fields::{Fields, ItemNames, MAX_NAME_BYTES};
use crate::body::{Decoders, large_integer_in, number_in};
use crate::codec;
use crate::codec::Transient;
use crate::event::Record;
use crate::id::with_device;
use crate::nearest::{Reach, nearest};
use crate::time::Timestamp;

/// The number of other field names that are remembered for suggestions.
const MAX_OTHER_NAMES: usize = 256;
/// The divisor that keeps a sum from overflowing: a power of two greater than any possible count of values.
const SCALE: f64 = (1u64 << 40) as f64;
const CHECKSUM_BYTES: usize = 8;

/// The aggregates of some fields in each step that has a value. Steps are aligned to the Unix epoch.
#[derive(Debug, Clone, Encode, Decode)]
pub struct Series {
    fields: Vec<String>,
    step_ms: u64,
    /// The aggregates, keyed by the step's start time and the field's index in `fields`.
    points: Points,
    /// The indexes of the fields that some message has, whatever their type.
    seen: BTreeSet<usize>,
    other_names: BTreeSet<String>,
    /// The number of ignored bodies, and of requested values that are neither numbers nor booleans.
    pub ignored: u64,
    /// The points that have integers which an `f64` would round. Only [`ExactSeries`] encodes them.
    integers: Transient<Integers>,
}

type Points = BTreeMap<(Timestamp, usize), Aggregates>;
type Integers = BTreeMap<(Timestamp, usize), ExactIntegers>;

/// The digits of those [`Aggregates`] that are 64-bit integers, and too large for an `f64`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct ExactIntegers {
    pub min: Option<i128>,
    pub max: Option<i128>,
    pub last: Option<i128>,
}

/// A [`Series`] whose encoding includes its [`ExactIntegers`].
#[derive(Debug, Clone, Encode, Decode)]
pub struct ExactSeries {
    series: Series,
    integers: Integers,
}

/// The aggregates of one field in one step.
#[derive(Debug, Clone, Copy, Encode, Decode)]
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
            integers: Transient::default(),
        }
    }

    /// Adds a message; call this from newest to oldest. Returns `Break` once there are too many points.
    pub fn add(
        &mut self,
        time: Timestamp,
        record: &Record,
        decoders: &Decoders,
    ) -> ControlFlow<()> {
        let start = Timestamp(time.0 - time.0 % self.step_ms.max(1));
        match Fields::of(record, decoders) {
            Ok(fields) if fields.has_names() => self.add_fields(start, &fields),
            _ => self.ignored += 1,
        }
        if self.has_too_many_points() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn add_fields(&mut self, start: Timestamp, fields: &Fields<'_>) {
        for index in 0..self.fields.len() {
            // The last item of an array is its newest.
            for value in fields
                .select(&with_device(&self.fields[index], fields.payload.device))
                .into_iter()
                .rev()
            {
                self.seen.insert(index);
                self.add_value((start, index), value);
            }
        }
        let names = &mut self.other_names;
        for item_names in [ItemNames::ByMember, ItemNames::ByPosition] {
            if self.seen.len() < self.fields.len() && names.len() < MAX_OTHER_NAMES {
                fields.visit(item_names, &mut |name, _| {
                    if names.len() < MAX_OTHER_NAMES && !names.contains(name) {
                        names.insert(name.to_owned());
                    }
                });
            }
        }
    }

    fn add_value(&mut self, key: (Timestamp, usize), value: &Value) {
        let Some(number) = number_in(value).or_else(|| value.as_bool().map(f64::from)) else {
            self.ignored += 1;
            return;
        };
        let integer = large_integer_in(value);
        let integers = &mut self.integers.0;
        let Some(point) = self.points.get_mut(&key) else {
            self.points.insert(key, Aggregates::of(number));
            integers.extend(integer.map(|integer| (key, ExactIntegers::of(integer))));
            return;
        };
        if integer.is_some() || integers.contains_key(&key) {
            let exact = integers.entry(key).or_default();
            exact.add_older(point, number, integer);
        }
        point.add_older(number);
    }

    /// Returns whether [`Series::MAX_POINTS`] was exceeded, which leaves the series incomplete.
    pub fn has_too_many_points(&self) -> bool {
        self.points.len() > Self::MAX_POINTS
    }

    /// Removes the oldest step, to which older messages may still belong, and encodes it for [`Series::resume`].
    pub fn take_oldest_step(&mut self) -> Vec<u8> {
        let oldest = self.points.keys().next();
        let end = (oldest.map_or(Timestamp::NEVER, |key| key.0), usize::MAX);
        let points: Points = self.points.extract_if(..end, |_, _| true).collect();
        let integers: Integers = self.integers.0.extract_if(..end, |_, _| true).collect();
        let step = codec::encode(1, &(points, integers));
        [self.checksum(&step), step].concat()
    }

    /// Starts an empty series with the result of [`Series::take_oldest_step`]. Returns `None` if that is damaged, or
    /// belongs to other fields or another length of step.
    pub fn resume(mut self, encoded: &[u8]) -> Option<Self> {
        let (checksum, step) = encoded.split_at_checked(CHECKSUM_BYTES)?;
        let (_, (points, integers)) = codec::decode::<(Points, Integers)>(1, step).ok()?;
        self.points = points;
        self.integers.0 = integers;
        (self.checksum(step) == checksum).then_some(self)
    }

    fn checksum(&self, step: &[u8]) -> Vec<u8> {
        let input = codec::encode(1, &(&self.fields, self.step_ms, step));
        digest(&SHA256, &input).as_ref()[..CHECKSUM_BYTES].to_vec()
    }

    /// Returns each point's start, field and aggregates, oldest first.
    pub fn points(&self) -> impl Iterator<Item = (Timestamp, &str, &Aggregates)> {
        self.points.iter().filter_map(|((start, index), point)| {
            Some((*start, self.fields.get(*index)?.as_str(), point))
        })
    }

    /// Returns the exact integers of the point that [`Series::points`] yields with this start and field.
    pub fn exact_integers(&self, start: Timestamp, field: &str) -> ExactIntegers {
        let index = self.fields.iter().position(|name| name == field);
        let exact = index.and_then(|index| self.integers.0.get(&(start, index)));
        exact.copied().unwrap_or_default()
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

impl From<Series> for ExactSeries {
    fn from(mut series: Series) -> Self {
        let integers = std::mem::take(&mut series.integers.0);
        Self { series, integers }
    }
}

impl ExactSeries {
    /// As [`Series::add`].
    pub fn add(
        &mut self,
        time: Timestamp,
        record: &Record,
        decoders: &Decoders,
    ) -> ControlFlow<()> {
        std::mem::swap(&mut self.series.integers.0, &mut self.integers);
        let flow = self.series.add(time, record, decoders);
        std::mem::swap(&mut self.series.integers.0, &mut self.integers);
        flow
    }

    /// As [`Series::has_too_many_points`].
    pub fn has_too_many_points(&self) -> bool {
        self.series.has_too_many_points()
    }

    pub fn into_series(mut self) -> Series {
        self.series.integers.0 = self.integers;
        self.series
    }
}

impl ExactIntegers {
    fn of(integer: i128) -> Self {
        Self {
            min: Some(integer),
            max: Some(integer),
            last: Some(integer),
        }
    }

    /// Adds a value that `point` does not include yet. `integer` is its exact form, if `number` is rounded.
    fn add_older(&mut self, point: &Aggregates, number: f64, integer: Option<i128>) {
        match number.total_cmp(&point.min) {
            Ordering::Less => self.min = integer,
            Ordering::Equal => self.min = self.min.into_iter().chain(integer).min(),
            Ordering::Greater => {}
        }
        match number.total_cmp(&point.max) {
            Ordering::Greater => self.max = integer,
            Ordering::Equal => self.max = self.max.max(integer),
            Ordering::Less => {}
        }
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
        self.count = self.count.saturating_add(1);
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
