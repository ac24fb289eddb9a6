//! The encoding of a [`SummaryRow`].
//!
//! Each step becomes a list of integers, most of which are small or zero because they are differences from what the step
//! before it suggests. They are stored by column, for the partition to compress. Values are multiplied by the lowest power
//! of ten that makes all of them whole. If there is none, their bits are stored.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::row::SummaryRow;
use super::step::{CAVEATS, StepSummary};
use crate::codec::{self, CodecError};
use crate::id::PartitionId;
use crate::sequence::SequenceNumber;
use crate::telemetry::ReadingStats;
use crate::telemetry::report::summary::Readings;
use crate::time::Timestamp;

const VERSION: u8 = 1;
const MAX_DECIMALS: u8 = 9;
/// Up to this, an `f64` holds every integer.
const MAX_EXACT: f64 = (1_u64 << 53) as f64;
/// Rounding may change a sum by this share, which is the error of adding binary fractions.
const SUM_TOLERANCE: f64 = 1e-13;
/// No stored time reaches this, which is in the year 2286.
const END_OF_TIME: u64 = 10_000_000_000_000;
const COLUMNS: usize = 11 + CAVEATS.len();

/// The first time, the duration, the count, five values, the revision, the flag, the age of the oldest message, and the caveats.
type Numbers = [i64; COLUMNS];

/// The lowest byte of each number in a column, then the second byte of each, and so on, without trailing zeros. The sign of a
/// number is its lowest bit.
type Planes = Vec<Vec<u8>>;

#[derive(Encode, Decode)]
struct Stored {
    until: BTreeMap<PartitionId, SequenceNumber>,
    decimals: Option<u8>,
    columns: [Planes; COLUMNS],
    steps: u8,
}

/// The factor of a row's values, or `None` if their bits are stored.
#[derive(Clone, Copy)]
struct Scale(Option<f64>);

/// What the steps so far suggest about the next one.
#[derive(Default)]
struct Predictor {
    previous: Numbers,
    interval: i64,
}

impl SummaryRow {
    pub fn encode(&self) -> Vec<u8> {
        let readings = || self.steps.iter().filter_map(|it| it.readings.as_ref());
        let decimals = (0..=MAX_DECIMALS).find(|it| {
            let scale = Scale::of(Some(*it));
            readings().all(|readings| scale.is_lossless(readings))
        });
        let (scale, mut predictor) = (Scale::of(decimals), Predictor::default());
        let mut columns = <[Vec<i64>; COLUMNS]>::default();
        for step in &self.steps {
            let numbers = to_numbers(step, scale);
            for (index, column) in columns.iter_mut().enumerate() {
                column.push(numbers[index].wrapping_sub(predictor.guess(index, &numbers)));
            }
            predictor.advance(numbers);
        }
        let stored = Stored {
            until: self.until.clone(),
            decimals,
            columns: columns.map(|it| to_planes(&it)),
            steps: self.steps.len() as u8,
        };
        codec::encode(VERSION, &stored)
    }

    /// # Errors
    /// Fails if the bytes are not a valid row.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let (_, stored) = codec::decode::<Stored>(VERSION, bytes)?;
        let (scale, mut predictor) = (Scale::of(stored.decimals), Predictor::default());
        let mut differences = vec![[0_u64; COLUMNS]; stored.steps.into()];
        for (index, planes) in stored.columns.iter().enumerate() {
            for (shift, plane) in (0..u64::BITS).step_by(8).zip(planes) {
                for (step, byte) in differences.iter_mut().zip(plane) {
                    step[index] |= u64::from(*byte) << shift;
                }
            }
        }
        let mut steps = Vec::with_capacity(differences.len());
        for step in &differences {
            let mut numbers = step.map(|it| (it >> 1).cast_signed() ^ -(it & 1).cast_signed());
            for index in 0..COLUMNS {
                numbers[index] = predictor
                    .guess(index, &numbers)
                    .wrapping_add(numbers[index]);
            }
            let invalid = || CodecError::Malformed("a summary is out of range".to_owned());
            steps.push(from_numbers(numbers, scale).ok_or_else(invalid)?);
            predictor.advance(numbers);
        }
        Ok(Self {
            until: stored.until,
            steps,
        })
    }
}

impl Predictor {
    /// Guesses one of a step's numbers. Reads only those of `current` that precede it.
    fn guess(&self, index: usize, current: &Numbers) -> i64 {
        let [_, _, count, first, last, min, max, ..] = *current;
        match index {
            0 => self.previous[0].wrapping_add(self.interval),
            1 | 2 | 8 => self.previous[index],
            3 => self.previous[4],
            4 => first,
            5 => first.min(last),
            6 => first.max(last),
            7 => count.wrapping_mul(min.wrapping_add(max)) / 2,
            _ => 0,
        }
    }

    fn advance(&mut self, numbers: Numbers) {
        if self.previous[0] != 0 {
            self.interval = numbers[0].wrapping_sub(self.previous[0]);
        }
        self.previous = numbers;
    }
}

impl Scale {
    fn of(decimals: Option<u8>) -> Self {
        Self(decimals.map(|it| 10_u64.pow(it.min(MAX_DECIMALS).into()) as f64))
    }

    fn encode(self, value: f64) -> i64 {
        self.0.map_or(value.to_bits().cast_signed(), |it| {
            (value * it).round() as i64
        })
    }

    fn decode(self, number: i64) -> f64 {
        self.0.map_or(f64::from_bits(number.cast_unsigned()), |it| {
            number as f64 / it
        })
    }

    fn is_lossless(self, readings: &Readings) -> bool {
        let [first, last, min, max, sum] = values(readings);
        let error = |value| (self.decode(self.encode(value)) - value).abs();
        let bound = min.abs().max(max.abs()) * readings.stats.count as f64;
        bound * self.0.unwrap_or(1.0) < MAX_EXACT
            && [first, last, min, max].map(error) == [0.0; 4]
            && error(sum) <= bound * SUM_TOLERANCE
    }
}

fn to_planes(column: &[i64]) -> Planes {
    let bytes = |it: &i64| ((it << 1) ^ (it >> 63)).to_le_bytes();
    let plane = |index: usize| {
        let end = column.iter().rposition(|it| bytes(it)[index] != 0);
        let used = &column[..end.map_or(0, |it| it + 1)];
        used.iter().map(|it| bytes(it)[index]).collect()
    };
    let mut planes = Planes::from_iter((0..size_of::<i64>()).map(plane));
    while planes.pop_if(|it| it.is_empty()).is_some() {}
    planes
}

fn values(it: &Readings) -> [f64; 5] {
    [it.first.1, it.last.1, it.stats.min, it.stats.max, it.sum]
}

fn to_numbers(step: &StepSummary, scale: Scale) -> Numbers {
    let [start, end] = step.times().map(|it| it.0.cast_signed());
    let count = step.readings.map_or(0, |it| it.stats.count.cast_signed());
    let values = step
        .readings
        .map_or([0; 5], |it| values(&it).map(|it| scale.encode(it)));
    let mut numbers = Numbers::default();
    numbers[..3].copy_from_slice(&[start, end - start, count]);
    numbers[3..8].copy_from_slice(&values);
    let age = step
        .created_at
        .map_or(0, |it| (start - it.0.cast_signed()).max(0));
    numbers[8..11].copy_from_slice(&[step.revision.into(), step.has_reset.into(), age]);
    numbers[11..].copy_from_slice(&step.caveats.map(i64::from));
    numbers
}

fn from_numbers(numbers: Numbers, scale: Scale) -> Option<StepSummary> {
    let [
        start,
        duration,
        count,
        first,
        last,
        min,
        max,
        sum,
        revision,
        has_reset,
        age,
        caveats @ ..,
    ] = numbers;
    let start = u64::try_from(start).ok()?;
    let end = Some(start + u64::try_from(duration).ok()?).filter(|it| *it < END_OF_TIME)?;
    let count = u32::try_from(count).ok()?;
    let [first, last, min, max, sum] = [first, last, min, max, sum].map(|it| scale.decode(it));
    let is_valid = min.is_finite() && max.is_finite() && min <= max && !sum.is_nan();
    let readings = (count > 0).then(|| Readings {
        stats: ReadingStats::new(
            (sum / f64::from(count)).max(min).min(max),
            min,
            max,
            count.into(),
        ),
        sum,
        first: (Timestamp(start), first),
        last: (Timestamp(end), last),
    });
    is_valid.then_some(StepSummary {
        time: Timestamp(start),
        readings,
        caveats: caveats.map(|it| it as u32),
        revision: revision as u32,
        has_reset: has_reset != 0,
        created_at: (age > 0).then(|| Timestamp(start.saturating_sub(age.cast_unsigned()))),
    })
}
