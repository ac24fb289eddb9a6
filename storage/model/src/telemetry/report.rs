//! Aggregates the readings of many devices by time and group.
//!
//! ```text
//!  a partition's events ─► DeviceReadings ─► Report ─┐
//!                          (repeats are dropped,     ├─ merge ─► rows
//!                           counters differenced)    │
//!  another partition's ──────────────────────► Report ┘
//! ```

mod increase;
mod query;
mod readings;
mod steps;
mod summary;

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

pub use self::query::{GroupKey, ReadingQuery};
pub use self::readings::DeviceReadings;
pub use self::steps::{StepLength, Steps};
pub use self::summary::Aggregate;
use self::summary::Summary;
use crate::time::Timestamp;

/// The result of a [`ReadingQuery`] for some devices.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct Report {
    /// By the value of each [`GroupKey`].
    groups: BTreeMap<Vec<Option<String>>, Group>,
    /// The number of steps in all groups.
    rows: usize,
    /// The count of each kind, and a device with its cause.
    omissions: BTreeMap<Omission, (u64, String)>,
    /// Retention has deleted events that arrived before this.
    pub expired_until: Timestamp,
}

#[derive(Debug, Clone, Encode, Decode)]
struct Group {
    /// By the start of each step.
    steps: BTreeMap<Timestamp, Summary>,
    /// The latest of its sensors' first readings, and the earliest of their last ones.
    covered: (Timestamp, Timestamp),
}

/// What a report leaves out, or may have counted wrongly. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Omission {
    UnreadableMessage,
    InvalidReading,
    /// A repeat with another value.
    Conflict,
    /// A counter's reading that the next one undoes.
    Outlier,
    DeletedDevice,
    /// A counter's only readings are later than the range, although its device is older.
    SilentCounter,
    Jump,
    BadTime,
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
        for (kind, (count, example)) in other.omissions {
            self.omit(kind, count, || example);
        }
        other
            .groups
            .into_iter()
            .try_for_each(|(key, group)| self.add(key, group))
    }

    /// Returns the rows, ordered by time and group.
    pub fn rows(&self, query: &ReadingQuery, now: Timestamp) -> Vec<ReportRow<'_>> {
        let known = query.times.start.max(self.expired_until)..=query.times.end.min(now);
        let mut rows = Vec::with_capacity(self.rows);
        for (key, group) in &self.groups {
            rows.extend(group.steps.iter().map(|(time, summary)| {
                let step = query.step_at(*time);
                let (first, last) = group.covered;
                let is_covered = first <= step.start
                    && step.end <= last
                    && !summary.is_doubtful
                    && summary.increase >= 0.0;
                ReportRow {
                    time: *time,
                    group: key,
                    is_complete: known.contains(&step.start)
                        && known.contains(&step.end)
                        && (is_covered || !query.has_increase),
                    summary,
                }
            }));
        }
        rows.sort_by_key(|row| row.time);
        rows
    }

    pub fn count(&self, kind: Omission) -> u64 {
        self.omissions.get(&kind).map_or(0, |(count, _)| *count)
    }

    /// Says what the rows lack.
    pub fn warnings(&self, query: &ReadingQuery) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.omissions.iter().map(|(kind, (count, example))| {
            let what = match kind {
                Omission::UnreadableMessage => "unreadable messages are left out",
                Omission::InvalidReading => "invalid readings are left out",
                Omission::Conflict => "conflicting readings are left out",
                Omission::Outlier => "readings of a counter that the next one undoes are left out",
                Omission::DeletedDevice => "messages of deleted devices are left out",
                Omission::SilentCounter => {
                    "counters without a reading in or near the range are left out"
                }
                Omission::Jump => "changes of a counter by over 100 times any other are included",
                Omission::BadTime => "readings may be in the wrong step, or count twice",
            };
            format!("{what}: {count}, such as one of {example}")
        }));
        if query.times.start < self.expired_until {
            let time = query.steps.zone.format(self.expired_until);
            warnings.push(format!(
                "events that arrived before {time} have expired; see retention.age"
            ));
        }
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

    /// Counts what is left out. `example` names a device, and possibly a cause.
    pub fn omit(&mut self, kind: Omission, count: u64, example: impl FnOnce() -> String) {
        if count > 0 {
            self.omissions
                .entry(kind)
                .or_insert_with(|| (0, example()))
                .0 += count;
        }
    }

    fn add(&mut self, key: Vec<Option<String>>, other: Group) -> Result<(), String> {
        let covered = other.covered;
        let group = self.groups.entry(key).or_insert(Group {
            steps: BTreeMap::new(),
            covered,
        });
        group.covered = (
            group.covered.0.max(covered.0),
            group.covered.1.min(covered.1),
        );
        self.rows -= group.steps.len();
        for (time, summary) in other.steps {
            group.steps.entry(time).or_default().merge(&summary);
        }
        self.rows += group.steps.len();
        check_rows(self.rows.max(self.groups.len()))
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
