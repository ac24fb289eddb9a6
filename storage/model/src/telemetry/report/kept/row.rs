//! The summaries of one sensor's consecutive steps.

use std::collections::BTreeMap;
use std::ops::Range;

use super::step::{PendingReading, StepSummary, revision_of};
use crate::body::Decoders;
use crate::id::PartitionId;
use crate::sequence::SequenceNumber;
use crate::telemetry::Keep;
use crate::telemetry::report::Caveat;
use crate::telemetry::report::summary::Readings;
use crate::time::Timestamp;

/// The unit in which summaries are stored.
#[derive(Debug, Clone, Default)]
pub struct SummaryRow {
    /// The row has the readings of the events before these. There are several after a restore into more partitions.
    pub(super) until: BTreeMap<PartitionId, SequenceNumber>,
    /// Oldest first.
    pub steps: Vec<StepSummary>,
}

impl SummaryRow {
    /// Returns the time from which [`Self::accept`] needs the sensor's earlier readings, if it needs any.
    pub fn ambiguous_from(&self, readings: &[PendingReading]) -> Option<Timestamp> {
        let new = readings.iter().filter(|it| !self.includes(it));
        let around = new.filter_map(|it| {
            let Readings { first, last, .. } = self.around(it)?;
            (first.0 != it.time && last.0 != it.time).then_some(first.0)
        });
        around.min()
    }

    /// Returns a summary for each of these readings that is neither in the row nor a repeat, oldest first. The row then
    /// counts as having them, so it must not be stored until they are [added](Self::add).
    ///
    /// A reading between the first and the last of its step may be a repeat. `earlier` decides that, if it has all readings
    /// of the step. Otherwise the reading is skipped, so that none counts twice.
    pub fn accept<'e>(
        &mut self,
        (keep, decoders): (&Keep, &Decoders),
        mut readings: Vec<PendingReading>,
        earlier: impl Iterator<Item = &'e PendingReading>,
    ) -> Vec<StepSummary> {
        readings.retain(|it| !self.includes(it));
        readings.sort_by_key(|it| (it.time, it.source));
        let earlier = earlier.filter(|it| self.includes(it));
        let earlier = BTreeMap::from_iter(earlier.filter_map(|it| Some((it.time, it.value?))));
        // Whether `earlier` is complete, by the time of a step's first reading.
        let mut is_known = BTreeMap::new();
        let mut previous = None;
        readings.retain_mut(|reading| {
            let (time, Some(value)) = (reading.time, reading.value.filter(|_| reading.is_timed))
            else {
                return true;
            };
            let original = match (previous, self.around(reading)) {
                (Some((at, original)), _) if at == time => Some(original),
                (_, Some(Readings { first, .. })) if first.0 == time => Some(first.1),
                (_, Some(Readings { last, .. })) if last.0 == time => Some(last.1),
                (
                    _,
                    Some(Readings {
                        first, last, stats, ..
                    }),
                ) => {
                    let count = || earlier.range(first.0..=last.0).count() as u64;
                    if !*is_known
                        .entry(first.0)
                        .or_insert_with(|| count() == stats.count)
                    {
                        reading.replace_by(Caveat::Skipped);
                        return true;
                    }
                    earlier.get(&time).copied()
                }
                (_, None) => None,
            };
            previous = Some((time, original.unwrap_or(value)));
            if original.is_some() {
                reading.replace_by(Caveat::Conflict);
            }
            original != Some(value)
        });
        for origin in readings.iter().map(|it| it.origin) {
            let until = self.until.entry(origin.partition).or_default();
            *until = origin.sequence.next().max(*until);
        }
        Vec::from_iter(readings.iter().map(|it| match it.caveat {
            Some(Caveat::UnreadableMessage) => StepSummary::of(it, revision_of(decoders)),
            _ => StepSummary::of(it, keep.revision),
        }))
    }

    /// Adds the result of [`Self::accept`].
    pub fn add(&mut self, keep: &Keep, accepted: &[StepSummary]) {
        for single in accepted {
            let step = keep.step_at(single.time);
            match self
                .steps
                .binary_search_by_key(&step, |it| keep.step_at(it.time))
            {
                Ok(index) => self.steps[index].add(single),
                Err(index) => self.steps.insert(index, *single),
            }
        }
    }

    /// Erases the steps that have a reading within `times`, and returns the number of those with readings, or `None` if there
    /// is no such step. With `leaves_marks`, the steps stay empty, so that reports know of the gap.
    pub fn erase(
        &mut self,
        keep: &Keep,
        times: &Range<Timestamp>,
        leaves_marks: bool,
    ) -> Option<usize> {
        let mut count = None;
        self.steps.retain_mut(|step| {
            let [first, last] = step.times();
            let is_erased = first < times.end && times.start <= last;
            if is_erased {
                *count.get_or_insert(0) += usize::from(step.readings.is_some());
                *step = StepSummary::erased(
                    Timestamp(keep.step_at(first) * keep.step_millis()),
                    step.revision,
                );
            }
            !is_erased || leaves_marks
        });
        count
    }

    fn includes(&self, reading: &PendingReading) -> bool {
        let until = self.until.get(&reading.origin.partition);
        until.is_some_and(|until| reading.origin.sequence < *until)
    }

    /// Returns the stored readings that a valid reading with its own time may repeat one of.
    fn around(&self, reading: &PendingReading) -> Option<Readings> {
        reading.value.filter(|_| reading.is_timed)?;
        let before = self.steps.partition_point(|it| it.time <= reading.time);
        let readings = self.steps[..before].last()?.readings?;
        (reading.time <= readings.last.0).then_some(readings)
    }
}
