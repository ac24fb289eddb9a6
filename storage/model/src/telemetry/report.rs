//! Aggregates the readings of many devices by time and group.
//!
//! ```text
//!  a partition's events ─► DeviceReadings ─► Report ─┐
//!                          (repeats are dropped,     ├─ merge ─► rows
//!                           counters differenced)    │
//!  another partition's ──────────────────────► Report ┘
//! ```

mod increase;
mod kept;
mod query;
mod readings;
mod sensor;
mod steps;
mod summary;
mod window;

use std::collections::BTreeMap;
use std::ops::Range;

use bincode::{Decode, Encode};

pub use self::kept::{EventOrigin, Fit, PendingReading, StepSummary, SummaryRow};
pub use self::query::{GroupKey, ReadingQuery};
pub use self::readings::DeviceReadings;
pub use self::steps::{StepLength, Steps};
pub use self::summary::Aggregate;
use self::summary::Summary;
pub use self::window::{SensorWindow, Unjudged, WindowSummary};
use crate::duration::to_text;
use crate::id::DeviceId;
use crate::telemetry::SensorReading;
use crate::time::Timestamp;

/// The result of a [`ReadingQuery`] for some devices.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct Report {
    /// By the value of each [`GroupKey`].
    groups: BTreeMap<Vec<Option<String>>, Group>,
    /// The number of steps in all groups.
    rows: usize,
    /// The count of each kind, and a device with its cause.
    caveats: BTreeMap<Caveat, (u64, String)>,
    /// The first and the last time at which deleted devices may have had readings. Their groups are unknown.
    deleted: Option<(Timestamp, Timestamp)>,
    /// Retention has deleted events that arrived before this.
    pub expired_until: Timestamp,
    /// The summaries that were read lack the readings before this.
    pub summarized_from: Timestamp,
    /// They were written by another definition before this.
    pub changed_at: Timestamp,
    /// They also lack those of events that were deleted too early, which may have had these times.
    pub lost: Vec<Range<Timestamp>>,
}

#[derive(Debug, Clone, Default, Encode, Decode)]
struct Group {
    /// By the start of each step.
    steps: BTreeMap<Timestamp, Summary>,
    /// The times for which readings may be missing: the latest end, by the start of the first step.
    gaps: BTreeMap<Timestamp, Timestamp>,
}

/// What a report leaves out, or may have counted wrongly. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Caveat {
    UnreadableMessage,
    InvalidReading,
    /// A repeat with another value.
    Conflict,
    /// A counter's reading that the next one undoes.
    Outlier,
    DeletedDevice,
    /// A counter has no reading in the range, and lacks one before or after it.
    SilentCounter,
    Jump,
    BadTime,
    /// A fall of a counter that is neither a reset nor jitter.
    Fall,
    /// A late reading that no summary has, because it may be a repeat.
    Skipped,
    /// A reading that no summary has, because its device has too many sensors.
    ExcessSensor,
    /// A summary that lies partly outside the range, or before a handover.
    CutSummary,
    /// A summary whose readings were erased.
    Erased,
    /// A summary within which a counter may have been reset, or had an outlier.
    IrregularSummary,
}

/// One step of one group.
#[derive(Debug, Clone, Copy)]
pub struct ReportRow<'r> {
    pub time: Timestamp,
    /// `None` for a tag that the devices lack, and for a device's only sensor.
    pub group: &'r [Option<String>],
    pub is_complete: bool,
    summary: &'r Summary,
}

impl Report {
    pub const MAX_ROWS: usize = 100_000;

    /// Adds the report of other devices.
    ///
    /// # Errors
    /// Names the limit if there are too many rows.
    pub fn merge(&mut self, other: Self) -> Result<(), String> {
        self.expired_until = self.expired_until.max(other.expired_until);
        self.summarized_from = self.summarized_from.max(other.summarized_from);
        self.changed_at = self.changed_at.max(other.changed_at);
        self.lost.extend(other.lost);
        other
            .deleted
            .into_iter()
            .for_each(|times| self.add_deleted(times));
        for (kind, (count, example)) in other.caveats {
            self.note(kind, count, || example);
        }
        other
            .groups
            .into_iter()
            .try_for_each(|(key, group)| self.add(key, group))
    }

    /// Returns the rows, ordered by time and group.
    pub fn rows(&self, query: &ReadingQuery, now: Timestamp) -> Vec<ReportRow<'_>> {
        let first_known = self
            .expired_until
            .max(self.summarized_from)
            .max(self.changed_at);
        let known = query.times.start.max(first_known)..=query.times.end.min(now);
        let deleted = self
            .deleted
            .filter(|_| !query.by.contains(&GroupKey::Device));
        let mut rows = Vec::with_capacity(self.rows);
        for (key, group) in &self.groups {
            let (mut gaps, mut gap_end) = (group.gaps.iter().peekable(), Timestamp::NEVER);
            for (time, summary) in &group.steps {
                while let Some((_, end)) = gaps.next_if(|(start, _)| *start <= time) {
                    gap_end = gap_end.max(*end);
                }
                let step = query.step_at(*time);
                rows.push(ReportRow {
                    time: *time,
                    group: key,
                    is_complete: known.contains(&step.start)
                        && known.contains(&step.end)
                        && gap_end <= step.start
                        && deleted
                            .is_none_or(|(first, last)| last < step.start || step.end <= first)
                        && self
                            .lost
                            .iter()
                            .all(|it| it.end <= step.start || step.end <= it.start)
                        && !summary.is_doubtful,
                    summary,
                });
            }
        }
        rows.sort_by_key(|row| row.time);
        rows
    }

    pub fn count(&self, kind: Caveat) -> u64 {
        self.caveats.get(&kind).map_or(0, |(count, _)| *count)
    }

    /// Says what the rows lack, or may have counted wrongly.
    pub fn warnings(&self, query: &ReadingQuery) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.caveats.iter().map(|(kind, (count, example))| {
            let what = match kind {
                Caveat::UnreadableMessage => "unreadable messages are left out",
                Caveat::InvalidReading => "invalid readings are left out",
                Caveat::Conflict => "conflicting readings are left out",
                Caveat::Outlier => "readings of a counter that the next one undoes are left out",
                Caveat::DeletedDevice => "messages of deleted devices are left out",
                Caveat::SilentCounter => "counters without a reading in the range are left out",
                Caveat::Jump => "changes of a counter by over 100 times any other are included",
                Caveat::Fall => "falls of a counter are subtracted",
                Caveat::Skipped => "late readings that may be repeats are left out",
                Caveat::ExcessSensor => "readings of a device with too many sensors are left out",
                Caveat::CutSummary => "kept steps that the range or a handover cuts are left out",
                Caveat::Erased => "kept steps that were erased are left out",
                Caveat::IrregularSummary => {
                    "kept steps in which a counter has fallen are estimated"
                }
                Caveat::BadTime => "readings may be in the wrong step, or count twice",
            };
            format!("{what}: {count}, such as one of {example}")
        }));
        warnings.extend(self.missing_times(query));
        for (index, key) in query.by.iter().enumerate() {
            if matches!(key, GroupKey::Tag(_))
                && self.rows > 0
                && self.groups.keys().all(|it| it[index].is_none())
            {
                warnings.push(format!(
                    "no device with readings has the tag {}",
                    key.name()
                ));
            }
        }
        warnings
    }

    /// Says for which parts of the range nothing is stored.
    fn missing_times(&self, query: &ReadingQuery) -> Vec<String> {
        let format = |time| query.steps.zone.format(time);
        let mut warnings = Vec::new();
        if query.times.start < self.expired_until {
            let advice = match query.measurement.keep.get() {
                Some(keep) => format!(
                    "only steps that are multiples of {} use the summaries",
                    to_text(keep.step)
                ),
                None => "see retention.age, or keep the measurement".to_owned(),
            };
            let time = format(self.expired_until);
            warnings.push(format!(
                "events that arrived before {time} have expired; {advice}"
            ));
        }
        if query.times.start < self.summarized_from {
            warnings.push(format!(
                "the summaries are complete only from {}",
                format(self.summarized_from)
            ));
        }
        if query.times.start < self.changed_at {
            warnings.push(format!(
                "the summaries before {} are those of an earlier definition or decoder",
                format(self.changed_at)
            ));
        }
        let lost = self
            .lost
            .iter()
            .filter(|it| !query.clip((*it).clone()).is_empty());
        if let Some((start, end)) = lost
            .clone()
            .map(|it| it.start)
            .min()
            .zip(lost.map(|it| it.end).max())
        {
            let from = if start.is_never() {
                String::new()
            } else {
                format!("from {} ", format(start))
            };
            warnings.push(format!(
                "readings {from}until {} may be missing, because events were deleted before they were summarized",
                format(end)
            ));
        }
        warnings
    }

    /// Leaves out the summaries of a deleted device, whose readings span `times`.
    pub fn note_deleted_summaries(
        &mut self,
        query: &ReadingQuery,
        device: &DeviceId,
        times: Range<Timestamp>,
    ) {
        let times = query.clip(times);
        if !times.is_empty() {
            self.note(Caveat::DeletedDevice, 1, || device.to_string());
            self.add_deleted((times.start, Timestamp(times.end.0 - 1)));
        }
    }

    /// Leaves out the readings in a message of a device that was deleted before `deleted_by`.
    pub fn note_deleted(
        &mut self,
        query: &ReadingQuery,
        (device, deleted_by): (impl FnOnce() -> String, Timestamp),
        readings: &[SensorReading],
    ) {
        // A counter may have gone on counting in silence.
        let until = |time: Timestamp| match query.has_increase {
            true => deleted_by.max(Timestamp(time.0 + 1)),
            false => Timestamp(time.0 + 1),
        };
        let times = readings
            .iter()
            .map(|it| query.clip(it.time..until(it.time)));
        let mut times = times.filter(|it| !it.is_empty());
        if let Some(first) = times.next() {
            self.note(Caveat::DeletedDevice, 1, device);
            let end = times.next_back().map_or(first.end, |last| last.end);
            self.add_deleted((first.start, Timestamp(end.0 - 1)));
        }
    }

    fn add_deleted(&mut self, (first, last): (Timestamp, Timestamp)) {
        let all = self.deleted.get_or_insert((first, last));
        *all = (all.0.min(first), all.1.max(last));
    }

    /// Counts a caveat. `example` names a device, and possibly a cause.
    fn note(&mut self, kind: Caveat, count: u64, example: impl FnOnce() -> String) {
        if count > 0 {
            self.caveats.entry(kind).or_insert_with(|| (0, example())).0 += count;
        }
    }

    fn add(&mut self, key: Vec<Option<String>>, other: Group) -> Result<(), String> {
        if other.steps.is_empty() && other.gaps.is_empty() {
            return Ok(());
        }
        let group = self.groups.entry(key).or_default();
        other
            .gaps
            .into_iter()
            .for_each(|(step, end)| group.extend_gap(step, end));
        self.rows -= group.steps.len();
        for (time, summary) in other.steps {
            group.steps.entry(time).or_default().merge(&summary);
        }
        self.rows += group.steps.len();
        check_rows(self.rows.max(self.groups.len()))
    }
}

impl Group {
    fn add_gap(&mut self, query: &ReadingQuery, times: Range<Timestamp>) {
        let times = query.clip(times);
        if !times.is_empty() {
            self.extend_gap(query.step_at(times.start).start, times.end);
        }
    }

    fn extend_gap(&mut self, step: Timestamp, end: Timestamp) {
        let latest = self.gaps.entry(step).or_default();
        *latest = end.max(*latest);
    }
}

impl ReportRow<'_> {
    /// Returns `None` if the step has no reading, although a counter may have risen during it.
    pub fn value(&self, aggregate: Aggregate) -> Option<f64> {
        self.summary.value(aggregate)
    }

    /// Returns the times of the first and the last reading.
    pub fn reading_times(&self) -> Option<[Timestamp; 2]> {
        self.summary.readings.map(|it| [it.first.0, it.last.0])
    }

    pub fn sensors(&self) -> u32 {
        self.summary.sensors
    }

    pub fn resets(&self) -> u32 {
        self.summary.resets
    }
}

fn check_rows(count: usize) -> Result<(), String> {
    if count <= Report::MAX_ROWS {
        return Ok(());
    }
    Err(format!(
        "a report has at most {} rows: use a longer step, a shorter range or fewer groups",
        Report::MAX_ROWS
    ))
}

#[cfg(test)]
mod tests;
