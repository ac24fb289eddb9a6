//! Adds the summaries of one sensor to a report.

use std::ops::Range;

use super::step::{CAVEATS, StepSummary};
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
    /// The known readings of a counter, each with its revision.
    points: Vec<(Timestamp, f64, u32)>,
    /// The times at which a counter may have been reset, or may have had an outlier.
    irregular: Vec<Timestamp>,
}

impl DeviceReadings {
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
            irregular: Vec::new(),
        };
        let mut is_sensor = false;
        for summary in summaries {
            let [first, last] = summary.times();
            if first < visible_from {
                sensor
                    .steps
                    .add_gap(first.max(since)..Timestamp(last.0 + 1));
                continue;
            }
            if first < self.in_service.start {
                self.in_service.start = Timestamp::NEVER;
            }
            let is_unreadable = summary.count(Caveat::UnreadableMessage) > 0;
            self.has_unreadable |= is_unreadable && query.times.contains(&first);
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
        let keep = self.query.measurement.keep.get();
        let is_outdated = keep.is_some_and(|it| it.revision != summary.revision);
        let is_cut = within != times;
        let mut is_doubtful =
            is_cut || is_outdated || summary.readings.is_some_and(|it| !it.sum.is_finite());
        self.note(Caveat::CutSummary, is_cut.into(), first);
        self.note(Caveat::EarlierDefinition, is_outdated.into(), first);
        for (caveat, count) in CAVEATS.into_iter().zip(summary.caveats) {
            self.note(caveat, count, first);
            is_doubtful |=
                count > 0 && !matches!(caveat, Caveat::UnreadableMessage | Caveat::InvalidReading);
        }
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
        let (first, last, revision) = (readings.first, readings.last, summary.revision);
        self.points.push((first.0, first.1, revision));
        if summary.has_reset {
            self.irregular.push(first.0);
            if is_reset(first.1, last.1) && readings.stats.max > first.1 && last.0 > first.0 {
                self.points
                    .push((Timestamp(last.0.0 - 1), readings.stats.max, revision));
            }
        }
        if readings.stats.count > 1 {
            self.points.push((last.0, last.1, revision));
        }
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
        points.sort_by_key(|it| it.0);
        let is_silent = self.steps.count() == 0;
        let mut previous = None;
        for run in points.chunk_by(|left, right| left.2 == right.2) {
            let counter = Counter::of(&Vec::from_iter(run.iter().map(|it| (it.0, it.1))));
            // The readings next to an outlier are not kept, so the rise that passes it may be split differently.
            for time in &counter.outliers {
                let after = counter.rises.partition_point(|it| it.times.end <= *time);
                if let Some(rise) = counter.rises.get(after) {
                    self.steps.add_gap(rise.times.clone());
                }
            }
            self.steps.add_counter(counter, self.device, self.report)?;
            self.steps
                .add_gap(previous.unwrap_or(Timestamp::MAX)..run[0].0);
            previous = run.last().map(|it| it.0);
        }
        for time in std::mem::take(&mut self.irregular) {
            self.steps.add_gap(time..Timestamp(time.0 + 1));
            self.note(
                Caveat::IrregularSummary,
                self.query.times.contains(&time).into(),
                time,
            );
        }
        let span = points
            .first()
            .zip(points.last())
            .map(|(first, last)| [first.0, last.0]);
        self.steps
            .add_absence(span, is_silent, (self.device, in_service), self.report);
        Ok(())
    }

    fn note(&mut self, caveat: Caveat, count: u32, time: Timestamp) {
        let example = || format!("{} at {}", self.device, self.query.steps.zone.format(time));
        self.report.note(caveat, count.into(), example);
    }
}
