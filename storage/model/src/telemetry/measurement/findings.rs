//! Notes what surrounds the values that a source reads, for the preview's warnings.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use serde_json::Value;

use super::clock::{Clock, MAX_SENSOR_LEAD, OwnTime};
use super::extract::{SensorReading, number_or_switch, switch, text_of};
use super::pattern::{Place, Step};
use super::{Measurement, Source};
use crate::telemetry::items::is_time_member;
use crate::time::Timestamp;

/// The number of each object's members that are examined.
const MAX_MEMBERS: usize = 32;
/// The number of one device's values whose surroundings are examined.
const MAX_VALUES: usize = 2048;
/// A message whose time is this much before its arrival was probably buffered.
const MAX_DELAY: Duration = Duration::from_mins(15);
/// A number that would be an older Unix time is more likely a counter.
const MAX_UNIX_AGE: Duration = Duration::from_hours(2 * 366 * 24);
/// The keys that usually name a sensor, besides those that end in `id`.
const SENSOR_KEYS: [&str; 7] = [
    "id", "sensor", "channel", "address", "meter", "serial", "sn",
];

/// A fact about one source in the sample. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(super) enum Finding {
    Number,
    Switch,
    Clock(Clock),
    ClockAhead,
    /// An earlier source has another value for the same sensor and time.
    Conflict,
    /// The source itself has.
    SharedTime,
    /// The path of a time beside a reading that has that of its arrival.
    UnusedTime(String),
    /// An unused member that looks as if it named the sensor.
    Recurs {
        is_id: bool,
        values: u32,
        member: String,
    },
    Unit {
        member: String,
        value: String,
    },
    Neighbour(String),
}

/// A scalar in an object around a value.
pub(super) struct Neighbour<'v> {
    /// Its path from the nearest scope, as `sensor` and `time` write it.
    pub(super) path: String,
    pub(super) key: &'v str,
    pub(super) value: &'v Value,
    is_in_array: bool,
}

/// The findings in the messages of one device.
#[derive(Debug, Default)]
pub(super) struct Inspection {
    /// With the position of the source.
    findings: Vec<(usize, Finding)>,
    /// The successive values of each member that could name a sensor, by source, sensor, path and whether it is an id.
    members: BTreeMap<(usize, String, String, bool), Vec<String>>,
    /// The times of each member of any name, and whether one was long before its arrival. By source, sensor and path.
    times: BTreeMap<(usize, String, String), (Vec<Timestamp>, bool)>,
    values: usize,
}

/// Returns the scalars in the objects around a value, the nearest first.
pub(super) fn neighbours<'v>(place: &Place<'_, 'v>) -> Vec<Neighbour<'v>> {
    let mut all = Vec::from_iter(place.outwards().flat_map(scalars_in));
    all.retain(|it| !std::ptr::eq(it.value, place.value));
    all
}

/// Returns the scalars in the objects beside those around a value, such as `meta.time` for `data.level`.
fn distant_neighbours<'v>(place: &Place<'_, 'v>) -> Vec<Neighbour<'v>> {
    let mut all = Vec::new();
    for (inner, outer) in place.outwards().zip(place.outwards().skip(1)) {
        // The objects beside one that `{sensor}` has matched are other sensors.
        let members = outer.value.as_object().filter(|_| !inner.is_scope());
        for (key, value) in members.into_iter().flatten().take(MAX_MEMBERS) {
            if value.is_object() && !std::ptr::eq(value, inner.value) && all.len() < MAX_MEMBERS {
                all.extend(scalars_in(&outer.child(Step::Key(key), value)));
            }
        }
    }
    all
}

fn scalars_in<'v>(object: &Place<'_, 'v>) -> Vec<Neighbour<'v>> {
    let steps = object.outwards().map_while(|it| match it.step {
        Step::Key(key) => Some(format!("{key}.")),
        _ => None,
    });
    let prefix = steps.fold(String::new(), |inner, outer| outer + &inner);
    let is_in_array = object
        .outwards()
        .any(|it| matches!(it.step, Step::Item | Step::Position(_)));
    let members = object
        .value
        .as_object()
        .into_iter()
        .flatten()
        .take(MAX_MEMBERS);
    let scalars = members.filter(|(_, it)| !it.is_array() && !it.is_object());
    Vec::from_iter(scalars.map(|(key, value)| Neighbour {
        path: format!("{prefix}{key:.128}"),
        key,
        value,
        is_in_array,
    }))
}

/// Returns the path of the nearest member that is named like a time. Outside arrays, it must be one that needs no zone.
pub(super) fn nearest_time<'n>(neighbours: &'n [Neighbour<'_>], now: Timestamp) -> Option<&'n str> {
    let is_exact = |value| OwnTime::read(value, None, now).clock == Clock::Own;
    let mut times = neighbours.iter().filter(|it| is_time_member(it.key));
    times
        .find(|it| it.is_in_array || is_exact(it.value))
        .map(|it| it.path.as_str())
}

impl Inspection {
    /// Examines the surroundings of a value that a source of the measurement `name` has read.
    pub(super) fn add_value(
        &mut self,
        (name, source): (&str, &Source),
        place: &Place<'_, '_>,
        reading: &SensorReading,
        now: Timestamp,
    ) {
        self.values += 1;
        if self.values > MAX_VALUES {
            return;
        }
        let index = reading.source;
        if reading.value.is_ok() && source.value.get().is_none() {
            self.note(
                index,
                switch(place.value).map_or(Finding::Number, |_| Finding::Switch),
            );
        }
        let (around, distant) = (neighbours(place), distant_neighbours(place));
        if !reading.clock.is_own() {
            let other = around
                .iter()
                .find(|it| it.is_in_array && is_text_time(it.value));
            let time = nearest_time(&around, now).or(other.map(|it| it.path.as_str()));
            if let Some(path) = time.filter(|it| *it != source.time) {
                self.note(index, Finding::UnusedTime(path.to_owned()));
            }
            for neighbour in around.iter().chain(&distant) {
                self.add_time(neighbour, reading, now);
            }
        }
        let ids = distant.into_iter().filter(|it| is_id(it.key));
        let is_used = |it: &Neighbour<'_>| {
            [&source.sensor, &source.time].contains(&&it.path)
                || source.path.contains(&format!("[{}=", it.key))
                || [&source.when, &source.value]
                    .iter()
                    .any(|formula| formula.as_str().contains(&format!(".{}", it.key)))
        };
        for neighbour in around.into_iter().chain(ids).filter(|it| !is_used(it)) {
            let text =
                text_of(neighbour.value).filter(|it| it.len() <= Measurement::MAX_SENSOR_BYTES);
            let is_id = is_id(neighbour.key);
            let is_word =
                number_or_switch(neighbour.value).is_none() && !is_text_time(neighbour.value);
            let member = neighbour.path;
            self.note(index, Finding::Neighbour(member.clone()));
            match text.map(|it| it.into_owned()) {
                Some(value) if is_word && is_unit_of(neighbour.key, name, &source.path) => {
                    self.note(index, Finding::Unit { member, value });
                }
                Some(value) if is_id || is_word => {
                    let key = (index, reading.sensor.clone(), member, is_id);
                    self.members.entry(key).or_default().push(value);
                }
                _ => {}
            }
        }
    }

    /// Records a neighbour of a reading that has the time of its arrival, if that neighbour is a time.
    fn add_time(&mut self, neighbour: &Neighbour<'_>, reading: &SensorReading, now: Timestamp) {
        let own = OwnTime::read(neighbour.value, None, now);
        let delay = now.since(own.time);
        let max_delay = match own.clock {
            Clock::Own if delay < MAX_UNIX_AGE || is_text_time(neighbour.value) => MAX_DELAY,
            Clock::WithoutZone => MAX_SENSOR_LEAD,
            _ => return,
        };
        let key = (
            reading.source,
            reading.sensor.clone(),
            neighbour.path.clone(),
        );
        let (times, is_late) = self.times.entry(key).or_default();
        times.push(own.time);
        *is_late |= delay > max_delay;
    }

    /// Examines the readings of one message, which are sorted by time.
    pub(super) fn add_readings(&mut self, readings: &[SensorReading]) {
        let mut values = BTreeMap::new();
        for it in readings {
            self.note(it.source, Finding::Clock(it.clock));
            if it.time != it.own_time {
                self.note(it.source, Finding::ClockAhead);
            }
            match it.value {
                Err(super::InvalidReading::Conflict(_)) => self.note(it.source, Finding::Conflict),
                Ok(value) if *values.entry((&it.sensor, it.own_time)).or_insert(value) != value => {
                    self.note(it.source, Finding::SharedTime);
                }
                _ => {}
            }
        }
    }

    pub(super) fn finish(mut self) -> Vec<(usize, Finding)> {
        for ((source, _, path), (times, is_late)) in std::mem::take(&mut self.times) {
            // A time of another event, such as the last restart, stays the same for many messages.
            if is_late && 2 * BTreeSet::from_iter(&times).len() > times.len().max(2) {
                self.note(source, Finding::UnusedTime(path));
            }
        }
        for ((source, _, member, is_id), mut values) in std::mem::take(&mut self.members) {
            let (count, distinct) = (values.len(), BTreeSet::from_iter(&values).len());
            values.dedup();
            // A counter never has a value twice, and a mode stays for many messages.
            let is_named = SENSOR_KEYS.iter().any(|key| {
                member
                    .rsplit('.')
                    .next()
                    .is_some_and(|it| key.eq_ignore_ascii_case(it))
            });
            if values.len() > distinct || is_named && distinct > 1 {
                let is_id = is_id && count > distinct;
                self.findings.push((
                    source,
                    Finding::Recurs {
                        is_id,
                        values: distinct as u32,
                        member,
                    },
                ));
            }
        }
        self.findings
    }

    fn note(&mut self, source: usize, finding: Finding) {
        let entry = (source, finding);
        let has_room = self.findings.len() < 8 * MAX_MEMBERS
            || !matches!(entry.1, Finding::Neighbour(_) | Finding::Unit { .. });
        if has_room && !self.findings.contains(&entry) {
            self.findings.push(entry);
        }
    }
}

fn is_text_time(value: &Value) -> bool {
    value
        .as_str()
        .is_some_and(|it| Timestamp::parse_iso(it).is_ok())
}

/// Returns whether a key is one of [`SENSOR_KEYS`], or ends in `eui`, or in an `id` that is not the end of a word such as `grid`.
fn is_id(key: &str) -> bool {
    let lower = key.to_lowercase();
    SENSOR_KEYS.contains(&lower.as_str())
        || ["Id", "ID", "_id", "-id"]
            .iter()
            .any(|end| key.ends_with(end))
        || lower.ends_with("eui")
        || lower.ends_with("id") && lower.len() > "liquid".len()
}

/// Returns whether a key is `u`, `unit`, or such as `TempUnit` for a measurement or path with that beginning.
fn is_unit_of(key: &str, name: &str, path: &str) -> bool {
    let key = key.to_lowercase();
    let quantity = key
        .strip_suffix("unit")
        .map(|it| it.trim_end_matches(['_', '-']));
    key == "u" || quantity.is_some_and(|it| name.contains(it) || path.to_lowercase().contains(it))
}
