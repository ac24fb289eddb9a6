//! Turns the readings of a counter into its rises.

use std::ops::RangeInclusive;

use crate::time::Timestamp;

/// A larger fall, as a share of the value before it, is a reset.
const MAX_JITTER: f64 = 0.1;
const JUMP_FACTOR: f64 = 100.0;
/// The significant digits that an `f64` keeps through a subtraction.
const EXACT_DIGITS: f64 = 15.0;

/// The change of a counter between two readings.
#[derive(Debug)]
pub(super) struct Rise {
    pub(super) times: RangeInclusive<Timestamp>,
    pub(super) amount: f64,
    /// Whether the counter has begun again, so that `amount` is its new value.
    pub(super) is_reset: bool,
}

/// Removes each reading that the next one undoes, such as the 0 in 37000, 0, 37001. Returns their times.
///
/// A run of equal readings is removed only if the counter goes on close to where it was, unlike one that is reset each day.
pub(super) fn remove_outliers(readings: &mut Vec<(Timestamp, f64)>) -> Vec<Timestamp> {
    let (mut kept, mut removed) = (Vec::<(Timestamp, f64)>::new(), Vec::new());
    let mut runs = readings
        .chunk_by(|left, right| left.1 == right.1)
        .peekable();
    while let Some(run) = runs.next() {
        let is_undone = |(&(_, before), next): (&(Timestamp, f64), &&[(Timestamp, f64)])| {
            let (value, next) = (run[0].1, next[0].1);
            let goes_on = next != 0.0
                && !is_reset(before, next)
                && (run.len() == 1 || !is_reset(next, before));
            goes_on && (is_reset(before, value) || is_reset(value, next))
        };
        if kept.last().zip(runs.peek()).is_some_and(is_undone) {
            removed.extend(run.iter().map(|it| it.0));
        } else {
            kept.extend(run);
        }
    }
    *readings = kept;
    removed
}

/// Returns the end of a change that is far larger and faster than any other, as when a meter is replaced.
pub(super) fn find_jump(readings: &[(Timestamp, f64)]) -> Option<Timestamp> {
    // The size, the milliseconds and the end of the two largest changes.
    let mut top = [(0.0, 0.0, Timestamp::NEVER); 2];
    for rise in rises(readings).filter(|it| !it.is_reset) {
        let (start, end) = rise.times.into_inner();
        let change = (rise.amount.abs(), (end.0 - start.0).max(1) as f64, end);
        if change.0 > top[1].0 {
            top = if change.0 > top[0].0 {
                [change, top[0]]
            } else {
                [top[0], change]
            };
        }
    }
    let [(size, millis, end), (other, other_millis, _)] = top;
    (other > 0.0 && size > JUMP_FACTOR * other * (millis / other_millis).max(1.0)).then_some(end)
}

/// Returns the change between each two readings. A small fall is negative, so that jitter cancels.
pub(super) fn rises(readings: &[(Timestamp, f64)]) -> impl Iterator<Item = Rise> {
    let largest = readings
        .iter()
        .fold(f64::MIN_POSITIVE, |largest, it| largest.max(it.1.abs()));
    // 37000.1 - 37000 is not 0.1 in binary.
    let scale = 10_f64.powf((EXACT_DIGITS - largest.log10().ceil()).clamp(0.0, 22.0));
    readings
        .array_windows()
        .map(move |&[(start, before), (end, after)]| {
            let is_reset = is_reset(before, after);
            let difference = ((after - before) * scale).round() / scale;
            Rise {
                times: start..=end,
                amount: if is_reset { after } else { difference },
                is_reset,
            }
        })
}

fn is_reset(before: f64, after: f64) -> bool {
    before - after > MAX_JITTER * before.abs()
}
