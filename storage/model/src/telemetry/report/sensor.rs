//! Summarizes the readings of one sensor by step.

use std::ops::Range;

use super::increase::{Counter, Rise};
use super::query::ReadingQuery;
use super::summary::Summary;
use super::{Caveat, Group, Report, check_rows};
use crate::id::DeviceId;
use crate::telemetry::SensorReading;
use crate::time::Timestamp;

/// The valid readings of one sensor in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct Sensor {
    needed: Vec<Reading>,
    /// Of a counter's other readings that were seen, the nearest before the needed ones and the nearest after them.
    nearest: [Option<Reading>; 2],
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    time: Timestamp,
    /// [`Timestamp::NEVER`] if the reading cannot be told from a repeat.
    own_time: Timestamp,
    value: f64,
    source: u8,
    /// Whether its time has a fault, or a repeat has another value.
    is_doubtful: bool,
}

/// The steps of one sensor, with the one that was last used.
pub(super) struct SensorSteps<'q> {
    query: &'q ReadingQuery,
    group: Group,
    current: Range<Timestamp>,
}

impl Reading {
    /// Returns `None` for an invalid reading.
    pub(super) fn of(reading: &SensorReading) -> Option<Self> {
        Some(Self {
            time: reading.time,
            own_time: if reading.clock.is_own() {
                reading.own_time
            } else {
                Timestamp::NEVER
            },
            value: *reading.value.as_ref().ok()?,
            source: reading.source as u8,
            is_doubtful: reading.time_fault().is_some(),
        })
    }
}

impl Sensor {
    /// Returns whether the sensor holds one more reading.
    pub(super) fn add(&mut self, reading: Reading, needed: &Range<Timestamp>) -> bool {
        if needed.contains(&reading.time) {
            self.needed.push(reading);
            return true;
        }
        let nearest = &mut self.nearest[usize::from(reading.time >= needed.end)];
        let distance = |it: Reading| it.time.0.abs_diff(needed.start.0);
        nearest.is_none_or(|it| distance(reading) < distance(it))
            && nearest.replace(reading).is_none()
    }

    /// Returns the sensor's steps, and adds its caveats to `report`.
    pub(super) fn summarize(
        self,
        query: &ReadingQuery,
        (device, in_service): (&DeviceId, &Range<Timestamp>),
        report: &mut Report,
    ) -> Result<Group, String> {
        let mut readings = self.needed;
        readings.extend(self.nearest.into_iter().flatten());
        let mut steps = SensorSteps::new(query);
        let conflicts = (
            Caveat::Conflict,
            ", which repeats that time with another value",
        );
        steps.note(conflicts, remove_repeats(&mut readings), device, report);
        for reading in readings.iter().filter(|it| query.times.contains(&it.time)) {
            let summary = steps.at(reading.time);
            summary.push(reading.time, reading.value);
            summary.is_doubtful |= reading.is_doubtful;
        }
        if query.has_increase {
            let is_silent = steps.count() == 0;
            let points = Vec::from_iter(readings.iter().map(|it| (it.time, it.value)));
            steps.add_counter(Counter::of(&points), device, report)?;
            let span = points
                .first()
                .zip(points.last())
                .map(|(first, last)| [first.0, last.0]);
            steps.add_absence(span, is_silent, (device, in_service), report);
        }
        Ok(steps.into_group())
    }
}

impl<'q> SensorSteps<'q> {
    pub(super) fn new(query: &'q ReadingQuery) -> Self {
        Self {
            query,
            group: Group::default(),
            current: Range::default(),
        }
    }

    pub(super) fn into_group(self) -> Group {
        self.group
    }

    pub(super) fn count(&self) -> usize {
        self.group.steps.len()
    }

    /// Returns the end of the step that [`Self::at`] has last returned.
    pub(super) fn end_of_current(&self) -> Timestamp {
        self.current.end
    }

    pub(super) fn at(&mut self, time: Timestamp) -> &mut Summary {
        if !self.current.contains(&time) {
            self.current = self.query.step_at(time);
        }
        let empty = || Summary {
            sensors: 1,
            ..Summary::default()
        };
        self.group
            .steps
            .entry(self.current.start)
            .or_insert_with(empty)
    }

    /// Makes the steps of these times incomplete.
    pub(super) fn add_gap(&mut self, times: Range<Timestamp>) {
        self.group.add_gap(self.query, times);
    }

    /// Adds the rises of a counter, and its caveats to `report`.
    pub(super) fn add_counter(
        &mut self,
        counter: Counter,
        device: &DeviceId,
        report: &mut Report,
    ) -> Result<(), String> {
        counter
            .rises
            .iter()
            .try_for_each(|rise| self.add_rise(rise))?;
        self.note((Caveat::Outlier, ""), counter.outliers, device, report);
        self.note(
            (Caveat::Jump, ""),
            Vec::from_iter(counter.jump),
            device,
            report,
        );
        let negative = self.mark_negative();
        let falls = if counter.falls.is_empty() {
            negative
        } else {
            counter.falls
        };
        self.note((Caveat::Fall, ""), falls, device, report);
        Ok(())
    }

    /// Records when a counter was in service before its first reading and after its last. `span` has their times.
    pub(super) fn add_absence(
        &mut self,
        span: Option<[Timestamp; 2]>,
        is_silent: bool,
        (device, in_service): (&DeviceId, &Range<Timestamp>),
        report: &mut Report,
    ) {
        let gaps = match span {
            Some([first, last]) => [in_service.start..first, last..in_service.end],
            None => [in_service.clone(), Range::default()],
        };
        gaps.into_iter().for_each(|gap| self.add_gap(gap));
        let is_missing = is_silent && !self.group.gaps.is_empty();
        report.note(Caveat::SilentCounter, is_missing.into(), || {
            device.to_string()
        });
    }

    /// Counts those of a caveat's times that lie within the range.
    fn note(
        &self,
        (kind, cause): (Caveat, &str),
        mut times: Vec<Timestamp>,
        device: &DeviceId,
        report: &mut Report,
    ) {
        times.retain(|time| self.query.times.contains(time));
        let example = || {
            format!(
                "{device} at {}{cause}",
                self.query.steps.zone.format(times[0])
            )
        };
        report.note(kind, times.len() as u64, example);
    }

    /// Splits a rise among its steps, in proportion to time.
    fn add_rise(&mut self, rise: &Rise) -> Result<(), String> {
        let Range { start, end } = rise.times;
        let Range {
            start: mut time,
            end: limit,
        } = self.query.clip(start..end);
        while time < limit {
            self.at(time);
            let until = self.current.end.min(limit);
            let summary = self.at(time);
            summary.increase +=
                rise.amount * ((until.0 - time.0) as f64 / (end.0 - start.0) as f64);
            summary.is_doubtful |= rise.is_doubtful;
            summary.resets += u32::from(rise.is_reset && until == end);
            time = until;
            check_rows(self.group.steps.len())?;
        }
        Ok(())
    }

    /// Returns the starts of the steps with a negative increase, which other sensors would hide in their group.
    fn mark_negative(&mut self) -> Vec<Timestamp> {
        let negative = self
            .group
            .steps
            .iter_mut()
            .filter(|(_, it)| it.increase < 0.0);
        Vec::from_iter(negative.map(|(start, summary)| {
            summary.is_doubtful = true;
            self.query.times.start.max(*start)
        }))
    }
}

/// Sorts readings by time, and keeps one of each own time: the first to arrive of the first source. Returns the times of
/// the others whose value differs.
fn remove_repeats(readings: &mut Vec<Reading>) -> Vec<Timestamp> {
    let mut conflicts = Vec::new();
    readings.sort_by_key(|it| (it.own_time, it.source));
    readings.dedup_by(|later, first| {
        let is_repeat = later.own_time == first.own_time && !first.own_time.is_never();
        if is_repeat && later.value != first.value {
            first.is_doubtful = true;
            conflicts.push(later.time);
        }
        is_repeat
    });
    readings.sort_by_key(|it| it.time);
    conflicts
}
