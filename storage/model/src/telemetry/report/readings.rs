//! Collects the readings of one device, and adds them to a report.

use std::collections::BTreeMap;
use std::ops::Range;

use super::increase::{self, Rise};
use super::query::{GroupKey, ReadingQuery};
use super::summary::Summary;
use super::{Group, Omission, Report, check_rows};
use crate::body::{Decoders, Payload};
use crate::event::Record;
use crate::id::DeviceId;
use crate::telemetry::{Fields, InvalidReading};
use crate::time::Timestamp;
use crate::twin::{ObjectRef, ValueRef};

/// The valid readings of one device in the order of their arrival.
#[derive(Debug)]
pub struct DeviceReadings {
    device: DeviceId,
    /// The value of each [`GroupKey`] but the sensor.
    group: Vec<Option<String>>,
    created_at: Timestamp,
    sensors: BTreeMap<String, Sensor>,
}

#[derive(Debug, Default)]
struct Sensor {
    needed: Vec<Reading>,
    /// Of a counter's other readings that were seen, the nearest before the needed ones and the nearest after them.
    nearest: [Option<Reading>; 2],
}

#[derive(Debug, Clone, Copy)]
struct Reading {
    time: Timestamp,
    /// [`Timestamp::NEVER`] if the reading cannot be told from a repeat.
    own_time: Timestamp,
    value: f64,
    source: u8,
}

/// The steps of one sensor, with the one that was last used.
struct SensorSteps<'q> {
    query: &'q ReadingQuery,
    steps: BTreeMap<Timestamp, Summary>,
    current: Range<Timestamp>,
}

impl DeviceReadings {
    pub fn new(
        query: &ReadingQuery,
        (device, created_at): (DeviceId, Timestamp),
        tags: ObjectRef<'_>,
    ) -> Self {
        let group = query.by.iter().map(|key| match key {
            GroupKey::Device => Some(device.to_string()),
            GroupKey::Sensor => None,
            GroupKey::Tag(name) => tag(tags, name.strip_prefix("tags.").unwrap_or(name)),
        });
        Self {
            group: group.collect(),
            device,
            created_at,
            sensors: BTreeMap::new(),
        }
    }

    /// Adds the readings of a message, and returns the number of those that are kept.
    pub fn add(
        &mut self,
        (query, needed): (&ReadingQuery, &Range<Timestamp>),
        (at, record): (Timestamp, &Record),
        decoders: &Decoders,
        report: &mut Report,
    ) -> usize {
        let (measurement, device) = (&query.measurement, &self.device);
        if !measurement.may_read(&Payload::of(record)) {
            return 0;
        }
        let readings = match Fields::of(record, decoders) {
            Ok(fields) => measurement.extract(record, &fields, at),
            Err(cause) => {
                report.omit(Omission::UnreadableMessage, 1, || {
                    format!("{device}: {cause}")
                });
                return 0;
            }
        };
        let mut count = 0;
        for reading in readings
            .into_iter()
            .filter(|it| query.has_increase || needed.contains(&it.time))
        {
            let is_in_range = query.times.contains(&reading.time);
            if let Some(fault) = reading
                .time_fault()
                .filter(|_| is_in_range && reading.value.is_ok())
            {
                report.omit(Omission::BadTime, 1, || {
                    format!("{device}: its time {fault}")
                });
            }
            match reading.value {
                Ok(value) => {
                    let own_time = if reading.clock.is_own() {
                        reading.own_time
                    } else {
                        Timestamp::NEVER
                    };
                    let (time, source) = (reading.time, reading.source as u8);
                    let sensor = self.sensors.entry(reading.sensor).or_default();
                    count += usize::from(sensor.add(
                        Reading {
                            time,
                            own_time,
                            value,
                            source,
                        },
                        needed,
                    ));
                }
                Err(cause) => {
                    let is_conflict = matches!(cause, InvalidReading::Conflict(_));
                    let kind = if is_conflict {
                        Omission::Conflict
                    } else {
                        Omission::InvalidReading
                    };
                    let example =
                        || format!("{device}: its reading {}", measurement.describe(&cause));
                    report.omit(kind, is_in_range.into(), example);
                }
            }
        }
        count
    }

    /// Adds one sensor to a report. Returns `false` if none was left.
    ///
    /// # Errors
    /// Names the limit if there are too many rows.
    pub fn summarize_next(
        &mut self,
        query: &ReadingQuery,
        report: &mut Report,
    ) -> Result<bool, String> {
        let Some((
            sensor,
            Sensor {
                needed: mut all,
                nearest: [before, after],
            },
        )) = self.sensors.pop_first()
        else {
            return Ok(false);
        };
        if all.is_empty() && (before.is_none() || after.is_none()) {
            // Otherwise the counter may have been out of service.
            if after.is_none() || self.created_at >= query.times.end {
                return Ok(true);
            }
            report.omit(Omission::SilentCounter, 1, || self.device.to_string());
        }
        all.extend(before.into_iter().chain(after));
        let mut omit = |kind, cause, mut times: Vec<Timestamp>| {
            times.retain(|time| query.times.contains(time));
            let example = || {
                format!(
                    "{} at {}{cause}",
                    self.device,
                    query.steps.zone.format(times[0])
                )
            };
            report.omit(kind, times.len() as u64, example);
        };
        omit(
            Omission::Conflict,
            ", which repeats that time with another value",
            remove_repeats(&mut all),
        );
        let mut readings = Vec::from_iter(all.into_iter().map(|it| (it.time, it.value)));
        let mut steps = SensorSteps {
            query,
            steps: BTreeMap::new(),
            current: Range::default(),
        };
        for &(time, value) in readings.iter().filter(|it| query.times.contains(&it.0)) {
            steps.at(time).push(time, value);
        }
        if query.has_increase {
            omit(
                Omission::Outlier,
                "",
                increase::remove_outliers(&mut readings),
            );
            let jump = increase::find_jump(&readings);
            omit(Omission::Jump, "", Vec::from_iter(jump));
            increase::rises(&readings).try_for_each(|rise| steps.add(&rise, jump))?;
        }
        let mut key = self.group.clone();
        if let Some(index) = query.by.iter().position(|it| *it == GroupKey::Sensor) {
            key[index] = Some(sensor).filter(|it| !it.is_empty());
        }
        let covered = (readings[0].0, readings[readings.len() - 1].0);
        report
            .add(
                key,
                Group {
                    steps: steps.steps,
                    covered,
                },
            )
            .map(|()| true)
    }
}

impl Sensor {
    /// Returns whether the sensor holds one more reading.
    fn add(&mut self, reading: Reading, needed: &Range<Timestamp>) -> bool {
        if needed.contains(&reading.time) {
            self.needed.push(reading);
            return true;
        }
        let nearest = &mut self.nearest[usize::from(reading.time >= needed.end)];
        let distance = |it: Reading| it.time.0.abs_diff(needed.start.0);
        nearest.is_none_or(|it| distance(reading) < distance(it))
            && nearest.replace(reading).is_none()
    }
}

impl SensorSteps<'_> {
    fn at(&mut self, time: Timestamp) -> &mut Summary {
        if !self.current.contains(&time) {
            self.current = self.query.step_at(time);
        }
        let empty = || Summary {
            sensors: 1,
            ..Summary::default()
        };
        self.steps.entry(self.current.start).or_insert_with(empty)
    }

    /// Splits a rise among its steps, in proportion to time.
    fn add(&mut self, rise: &Rise, jump: Option<Timestamp>) -> Result<(), String> {
        let (start, end) = rise.times.clone().into_inner();
        // Two simultaneous readings share a millisecond.
        let end = end.max(Timestamp(start.0 + 1));
        let (mut time, limit) = (
            start.max(self.query.times.start),
            end.min(self.query.times.end),
        );
        while time < limit {
            self.at(time);
            let until = self.current.end.min(limit);
            let summary = self.at(time);
            summary.increase +=
                rise.amount * ((until.0 - time.0) as f64 / (end.0 - start.0) as f64);
            summary.is_doubtful |= rise.is_reset || jump == Some(end);
            summary.resets += u32::from(rise.is_reset && until == end);
            time = until;
            check_rows(self.steps.len())?;
        }
        Ok(())
    }
}

/// Sorts readings by time, and keeps one of each own time: the first to arrive of the first source. Returns the times of those others whose value
/// differs.
fn remove_repeats(readings: &mut Vec<Reading>) -> Vec<Timestamp> {
    let mut conflicts = Vec::new();
    readings.sort_by_key(|it| (it.own_time, it.source));
    readings.dedup_by(|later, first| {
        let is_repeat = later.own_time == first.own_time && !first.own_time.is_never();
        conflicts.extend((is_repeat && later.value != first.value).then_some(later.time));
        is_repeat
    });
    readings.sort_by_key(|it| it.time);
    conflicts
}

/// Returns a tag as text. The keys of a nested one are joined by dots.
fn tag(tags: ObjectRef<'_>, path: &str) -> Option<String> {
    let found = path
        .split('.')
        .try_fold(ValueRef::Object(tags), |value, key| match value {
            ValueRef::Object(members) => members.get(key),
            _ => None,
        });
    match found? {
        ValueRef::Text(text) => Some(text.to_owned()),
        other => serde_json::to_string(&other).ok(),
    }
}
