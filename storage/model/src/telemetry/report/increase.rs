//! Turns the readings of a counter into its rises.

use std::ops::Range;

use crate::time::Timestamp;

/// A larger fall, as a share of the value before it, is a reset.
const MAX_JITTER: f64 = 0.1;
/// A rise is a jump if it exceeds all others by this factor.
const JUMP_FACTOR: f64 = 100.0;
/// An outlier may be a reset, unless the rise after it would then exceed all others by this factor.
const OUTLIER_FACTOR: f64 = 10.0;
/// The significant digits that an `f64` keeps through a subtraction.
const EXACT_DIGITS: f64 = 15.0;

/// A time and a value.
type Reading = (Timestamp, f64);

#[derive(Debug)]
pub(super) struct Counter {
    pub(super) rises: Vec<Rise>,
    /// The times of the readings that are left out.
    pub(super) outliers: Vec<Timestamp>,
    /// The end of a rise that is far larger and faster than any other, as when a meter is replaced.
    pub(super) jump: Option<Timestamp>,
    /// The start of each fall that is no reset, but exceeds every rise and so is no jitter either.
    pub(super) falls: Vec<Timestamp>,
}

/// The change of a counter between two readings. A small fall is negative, so that jitter cancels.
#[derive(Debug)]
pub(super) struct Rise {
    /// Two simultaneous readings share a millisecond.
    pub(super) times: Range<Timestamp>,
    pub(super) amount: f64,
    /// Whether the counter has begun again, so that `amount` is its new value.
    pub(super) is_reset: bool,
    /// Whether it is a reset, a jump or a large fall, or passes an outlier that may be a reset.
    pub(super) is_doubtful: bool,
}

/// A reading that the next one undoes.
struct Outlier {
    time: Timestamp,
    /// The position of the rise that passes it.
    rise: usize,
    /// Its distance from the next value.
    distance: f64,
}

impl Counter {
    /// `readings` must be sorted by time.
    pub(super) fn of(readings: &[Reading]) -> Self {
        let (kept, outliers) = split_outliers(readings);
        let mut rises = rises(&kept);
        let has_reset = rises.iter().any(|it| it.is_reset);
        let largest = rises.iter().fold(0.0, |largest, it| it.amount.max(largest));
        for outlier in &outliers {
            rises[outlier.rise].is_doubtful |=
                has_reset || outlier.distance <= OUTLIER_FACTOR * largest;
        }
        let mut falls = Vec::new();
        for fall in rises.iter_mut().filter(|it| -it.amount > largest) {
            fall.is_doubtful = true;
            falls.push(fall.times.start);
        }
        let jump = find_jump(&rises).map(|index| {
            rises[index].is_doubtful = true;
            rises[index].times.end
        });
        Self {
            rises,
            outliers: outliers.into_iter().map(|it| it.time).collect(),
            jump,
            falls,
        }
    }
}

/// Separates each reading that the next one undoes, such as the 0 in 37000, 0, 37001.
///
/// A run of equal readings counts only if the counter goes on close to where it was, unlike one that is reset each day.
fn split_outliers(readings: &[Reading]) -> (Vec<Reading>, Vec<Outlier>) {
    let (mut kept, mut outliers) = (Vec::<Reading>::with_capacity(readings.len()), Vec::new());
    let mut runs = readings
        .chunk_by(|left, right| left.1 == right.1)
        .peekable();
    while let Some(run) = runs.next() {
        let value = run[0].1;
        if let (Some(&(_, before)), Some(&&[(_, next), ..])) = (kept.last(), runs.peek())
            && next != 0.0
            && !is_reset(before, next)
            && (run.len() == 1 || !is_reset(next, before))
            && (is_reset(before, value) || is_reset(value, next))
        {
            let (rise, distance) = (kept.len() - 1, (next - value).abs());
            outliers.extend(run.iter().map(|&(time, _)| Outlier {
                time,
                rise,
                distance,
            }));
        } else {
            kept.extend(run);
        }
    }
    (kept, outliers)
}

/// Returns the position of the jump.
fn find_jump(rises: &[Rise]) -> Option<usize> {
    let largest = |except| {
        let all = rises.iter().enumerate();
        let all = all.filter(|(index, it)| !it.is_reset && Some(*index) != except);
        all.max_by(|(_, left), (_, right)| left.amount.abs().total_cmp(&right.amount.abs()))
    };
    let (index, jump) = largest(None)?;
    let (_, other) = largest(Some(index)).filter(|(_, it)| it.amount != 0.0)?;
    let duration = |it: &Rise| it.times.end.since(it.times.start);
    let factor = JUMP_FACTOR * duration(jump).div_duration_f64(duration(other)).max(1.0);
    (jump.amount.abs() > factor * other.amount.abs()).then_some(index)
}

/// Returns the power of ten by which differences of values up to `largest` are rounded: 37000.1 - 37000 is not 0.1 in binary.
pub(super) fn decimal_scale(largest: f64) -> f64 {
    10_f64.powf((EXACT_DIGITS - largest.log10().ceil()).clamp(0.0, 22.0))
}

fn rises(readings: &[Reading]) -> Vec<Rise> {
    let largest = readings
        .iter()
        .fold(f64::MIN_POSITIVE, |largest, it| largest.max(it.1.abs()));
    let scale = decimal_scale(largest);
    let rise = |&[(start, before), (end, after)]: &[Reading; 2]| {
        let is_reset = is_reset(before, after);
        let difference = ((after - before) * scale).round() / scale;
        Rise {
            times: start..end.max(Timestamp(start.0 + 1)),
            amount: if is_reset { after } else { difference },
            is_reset,
            is_doubtful: is_reset,
        }
    };
    readings.array_windows().map(rise).collect()
}

pub(super) fn is_reset(before: f64, after: f64) -> bool {
    before - after > MAX_JITTER * before.abs()
}
