//! Collects the readings of one device, and adds them to a report.

use std::collections::BTreeMap;
use std::ops::Range;

use super::query::{GroupKey, ReadingQuery};
use super::sensor::{Reading, Sensor};
use super::{Caveat, Group, Report};
use crate::body::Unreadable;
use crate::id::DeviceId;
use crate::telemetry::{InvalidReading, SensorReading};
use crate::time::Timestamp;
use crate::twin::{ObjectRef, ValueRef};

/// The valid readings of one device in the order of their arrival.
#[derive(Debug)]
pub struct DeviceReadings {
    pub(super) device: DeviceId,
    /// The value of each [`GroupKey`] but the sensor.
    group: Vec<Option<String>>,
    /// From the device's creation until it was disabled. Its counters are expected to have readings meanwhile.
    pub(super) in_service: Range<Timestamp>,
    sensors: BTreeMap<String, Sensor>,
    pub(super) has_unreadable: bool,
    /// Whether a sensor was added from its summaries.
    pub(super) has_summaries: bool,
}

impl DeviceReadings {
    pub fn new(
        query: &ReadingQuery,
        device: DeviceId,
        in_service: Range<Timestamp>,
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
            in_service,
            sensors: BTreeMap::new(),
            has_unreadable: false,
            has_summaries: false,
        }
    }

    /// Adds the readings of a message, and returns the number of those that are kept. `needed` are the query's
    /// [needed times](ReadingQuery::needed_times).
    pub fn add(
        &mut self,
        (query, needed): (&ReadingQuery, &Range<Timestamp>),
        readings: Result<Vec<SensorReading>, &Unreadable>,
        report: &mut Report,
    ) -> usize {
        self.has_unreadable |= readings.is_err();
        let readings = readings.unwrap_or_else(|cause| {
            report.note(Caveat::UnreadableMessage, 1, || {
                format!("{}: {cause}", self.device)
            });
            Vec::new()
        });
        let mut count = 0;
        for reading in readings {
            if query.times.contains(&reading.time) {
                self.note_fault(query, &reading, report);
            } else if !query.has_increase {
                continue;
            }
            if reading.time < self.in_service.start {
                // The counter is older than its device.
                self.in_service.start = Timestamp::NEVER;
            }
            let valid = Reading::of(&reading);
            // A counter whose readings are all invalid is missing from its group.
            if reading.value != Err(InvalidReading::NoSensor) {
                let sensor = self.sensors.entry(reading.sensor).or_default();
                count += usize::from(valid.is_some_and(|it| sensor.add(it, needed)));
            }
        }
        count
    }

    fn note_fault(&self, query: &ReadingQuery, reading: &SensorReading, report: &mut Report) {
        let device = &self.device;
        if let Err(cause) = &reading.value {
            let kind = match cause {
                InvalidReading::Conflict(_) => Caveat::Conflict,
                _ => Caveat::InvalidReading,
            };
            report.note(kind, 1, || {
                format!(
                    "{device}: its reading {}",
                    query.measurement.describe(cause)
                )
            });
        } else if let Some(fault) = reading.time_fault() {
            report.note(Caveat::BadTime, 1, || format!("{device}: its time {fault}"));
        }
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
        let has_unreadable = std::mem::take(&mut self.has_unreadable) && !self.has_summaries;
        let Some((name, sensor)) = self.sensors.pop_first() else {
            // If none of its messages can be read, the device may have readings at any time.
            let mut group = Group::default();
            if has_unreadable {
                group.add_gap(query, Timestamp::NEVER..self.in_service.end);
            }
            return report.add(self.group.clone(), group).map(|()| false);
        };
        let group = sensor.summarize(query, (&self.device, &self.in_service), report)?;
        report.add(self.key_of(query, name), group).map(|()| true)
    }

    /// Returns the group of one of the device's sensors.
    pub(super) fn key_of(&self, query: &ReadingQuery, sensor: String) -> Vec<Option<String>> {
        let mut key = self.group.clone();
        if let Some(index) = query.by.iter().position(|it| *it == GroupKey::Sensor) {
            key[index] = Some(sensor).filter(|it| !it.is_empty());
        }
        key
    }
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
