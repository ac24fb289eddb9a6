//! Adds the summaries of one sensor to a report.

use std::ops::Range;

use super::step::{CAVEATS, StepSummary, revision_of};
use crate::body::Decoders;
use crate::id::DeviceId;
use crate::telemetry::MAX_SKEW;
use crate::telemetry::report::increase::{Counter, is_reset};
use crate::telemetry::report::sensor::SensorSteps;
use crate::telemetry::report::{Caveat, DeviceReadings, ReadingQuery, Report, check_rows};
use crate::time::Timestamp;

/// The maximum number of one counter's readings that are held in memory. A summary gives two.
const MAX_POINTS: usize = 5_000_000;

/// One sensor while its summaries are read.
struct KeptSensor<'a> {
    steps: SensorSteps<'a>,
    query: &'a ReadingQuery,
    device: &'a DeviceId,
    report: &'a mut Report,
    /// The known readings of a counter.
    points: Vec<Point>,
}

#[derive(Clone, Copy)]
struct Point {
    time: Timestamp,
    value: f64,
    revision: u32,
    /// Whether the counter may have been reset within its step, or have had an outlier there.
    is_irregular: bool,
}

impl DeviceReadings {
    /// Adds the summaries that count the device's unreadable messages, except those from before `since`.
    ///
    /// # Errors
    /// Names the limit if there are too many groups.
    pub fn add_unreadable(
        &mut self,
        (query, decoders): (&ReadingQuery, &Decoders),
        since: Timestamp,
        summaries: impl Iterator<Item = StepSummary>,
        report: &mut Report,
    ) -> Result<(), String> {
        let (arrivals, mut steps) = (query.arrivals(), SensorSteps::new(query));
        let step = query
            .measurement
            .keep
            .get()
            .map(|it| it.step)
            .unwrap_or_default();
        for summary in summaries.filter(|it| !it.predates(since) && arrivals.contains(&it.time)) {
            let count = summary.count(Caveat::UnreadableMessage);
            report.note(Caveat::UnreadableMessage, count.into(), || {
                self.device.to_string()
            });
            self.has_unreadable |= count > 0;
            // The present decoders might have found readings.
            if count > 0 && (summary.revision != revision_of(decoders) || summary.has_reset) {
                let start = if query.measurement.has_times() {
                    Timestamp::NEVER
                } else {
                    summary.time
                };
                steps.add_gap(start..summary.time.saturating_add(step));
            }
        }
        report.add(self.key_of(query, String::new()), steps.into_group())
    }

    /// Adds a sensor's summaries to a report, except those that may have a reading from before `since`. Those of the same
    /// step must come in the order of their arrival.
    ///
    /// # Errors
    /// Names the limit that is exceeded, or says that the zone splits a summary.
    pub fn add_summaries(
        &mut self,
        query: &ReadingQuery,
        (name, since): (&str, Timestamp),
        summaries: impl Iterator<Item = StepSummary>,
        report: &mut Report,
    ) -> Result<(), String> {
        // The former customer's last reading can be ahead of its arrival.
        let visible_from = match query.measurement.has_times() && !since.is_never() {
            true => since.saturating_add(MAX_SKEW),
            false => since,
        };
        let mut sensor = KeptSensor {
            steps: SensorSteps::new(query),
            query,
            device: &self.device,
            report,
            points: Vec::new(),
        };
        let mut is_sensor = false;
        for summary in summaries {
            let [first, last] = summary.times();
            if first < visible_from || summary.predates(since) {
                let hidden = query.clip(first.max(since)..Timestamp(last.0 + 1));
                sensor.note(
                    Caveat::CutSummary,
                    (!hidden.is_empty()).into(),
                    hidden.start,
                );
                sensor.steps.add_gap(hidden);
                continue;
            }
            if first < self.in_service.start {
                self.in_service.start = Timestamp::NEVER;
            }
            is_sensor |= summary.readings.is_some()
                && (query.has_increase || query.times.contains(&first))
                || query.has_increase && summary.count(Caveat::InvalidReading) > 0;
            sensor.add(&summary)?;
        }
        if query.has_increase && is_sensor {
            sensor.add_rises(&self.in_service)?;
        }
        self.has_summaries |= is_sensor;
        let group = sensor.steps.into_group();
        report.add(self.key_of(query, name.to_owned()), group)
    }
}

impl KeptSensor<'_> {
    fn add(&mut self, summary: &StepSummary) -> Result<(), String> {
        let [first, last] = summary.times();
        if self.query.has_increase {
            self.add_points(summary)?;
        }
        let times = first..Timestamp(last.0 + 1);
        let within = self.query.clip(times.clone());
        if within.is_empty() {
            return Ok(());
        }
        let is_cut = within != times;
        let mut is_doubtful = is_cut || summary.readings.is_some_and(|it| !it.sum.is_finite());
        self.note(Caveat::CutSummary, is_cut.into(), first);
        for (caveat, count) in CAVEATS
            .into_iter()
            .zip(summary.caveats)
            .filter(|it| it.1 > 0)
        {
            self.note(caveat, count, first);
            is_doubtful |= caveat != Caveat::InvalidReading;
        }
        let is_irregular = self.query.has_increase && summary.has_reset;
        self.note(Caveat::IrregularSummary, is_irregular.into(), first);
        if is_doubtful {
            self.steps.add_gap(times);
        }
        if let Some(readings) = summary.readings.filter(|_| !is_cut) {
            self.steps.at(first).append(&readings);
            if last >= self.steps.end_of_current() {
                return Err(format!(
                    "the steps of {} split those in which the measurement is kept, and the events have expired: use another timeZone",
                    self.query.steps.zone.as_str()
                ));
            }
        }
        check_rows(self.steps.count())
    }

    fn add_points(&mut self, summary: &StepSummary) -> Result<(), String> {
        let Some(readings) = summary.readings else {
            return Ok(());
        };
        let (first, last, max) = (readings.first, readings.last, readings.stats.max);
        let has_peak =
            summary.has_reset && is_reset(first.1, last.1) && max > first.1 && last.0 > first.0;
        let peak = has_peak.then(|| (Timestamp(last.0.0 - 1), max));
        let known = [
            Some(first),
            peak,
            (readings.stats.count > 1).then_some(last),
        ];
        self.points
            .extend(known.into_iter().flatten().map(|(time, value)| Point {
                time,
                value,
                revision: summary.revision,
                is_irregular: summary.has_reset,
            }));
        if self.points.len() > MAX_POINTS {
            return Err(format!(
                "an increase reads at most {} steps of each sensor: use a shorter range",
                MAX_POINTS / 2
            ));
        }
        Ok(())
    }

    /// Adds the rises, except those across a change of the definition.
    fn add_rises(&mut self, in_service: &Range<Timestamp>) -> Result<(), String> {
        let mut points = std::mem::take(&mut self.points);
        points.sort_by_key(|it| it.time);
        let is_silent = self.steps.count() == 0;
        let mut previous = None;
        for run in points.chunk_by(|left, right| left.revision == right.revision) {
            let counter = Counter::of(&Vec::from_iter(run.iter().map(|it| (it.time, it.value))));
            // The readings next to an outlier are not kept, so the rise that passes it may be split differently.
            for time in &counter.outliers {
                let after = counter.rises.partition_point(|it| it.times.end <= *time);
                if let Some(rise) = counter.rises.get(after) {
                    self.steps.add_gap(rise.times.clone());
                }
            }
            self.steps.add_counter(counter, self.device, self.report)?;
            self.steps
                .add_gap(previous.unwrap_or(Timestamp::MAX)..run[0].time);
            previous = run.last().map(|it| it.time);
        }
        // The readings that are not kept could show that a point is an outlier, which changes the rises on both its sides.
        for (index, point) in points.iter().enumerate() {
            let before = points[index.saturating_sub(1)];
            let after = points.get(index + 1).unwrap_or(point);
            if point.is_irregular
                || is_reset(before.value, point.value)
                || is_reset(point.value, after.value)
            {
                self.steps
                    .add_gap(before.time..after.time.max(Timestamp(point.time.0 + 1)));
            }
        }
        let span = points
            .first()
            .zip(points.last())
            .map(|(first, last)| [first.time, last.time]);
        self.steps
            .add_absence(span, is_silent, (self.device, in_service), self.report);
        Ok(())
    }

    fn note(&mut self, caveat: Caveat, count: u32, time: Timestamp) {
        let example = || format!("{} at {}", self.device, self.query.steps.zone.format(time));
        self.report.note(caveat, count.into(), example);
    }
}
