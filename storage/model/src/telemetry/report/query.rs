//! Selects the readings of a report, and their groups.

use std::ops::Range;
use std::time::Duration;

use bincode::{Decode, Encode};

use super::steps::Steps;
use crate::codec::Extension;
use crate::customer::Customers;
use crate::id::DeviceId;
use crate::query::Program;
use crate::telemetry::{FleetQuery, MAX_SKEW, Measurement};
use crate::time::Timestamp;

const MAX_KEYS: usize = 4;

/// A request for a [`Report`](super::Report).
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct ReadingQuery {
    pub measurement: Measurement,
    /// Selects readings by their own times.
    pub times: Range<Timestamp>,
    pub steps: Steps,
    /// Whether the readings are those of counters, whose increase is wanted.
    pub has_increase: bool,
    /// Restricts the report to the devices of these customers, and to their part of the history.
    pub customers: Extension<Customers>,
    /// The condition of a twin query. Empty for all devices.
    pub condition: String,
    /// Restricts the report to these devices, unless it is empty.
    pub devices: Vec<DeviceId>,
    pub by: Vec<GroupKey>,
}

/// What tells the rows of one step apart. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum GroupKey {
    Device,
    Sensor,
    /// Has the name as it was given: a path in the tags, with or without `tags.`.
    Tag(String),
}

impl ReadingQuery {
    /// The neighbours of a counter's readings are sought at least this far beyond the range.
    pub const MIN_MARGIN: Duration = Duration::from_hours(24);

    /// Checks the query, and compiles its condition if it has one.
    ///
    /// # Errors
    /// Returns what is wrong with the query.
    pub fn compile(&self) -> Result<Option<Program>, String> {
        let is_bad = |(index, key): (usize, &GroupKey)| {
            !(1..=128).contains(&key.name().len()) || self.by[..index].contains(key)
        };
        if self.by.len() > MAX_KEYS || self.by.iter().enumerate().any(is_bad) {
            return Err(format!(
                "by takes up to {MAX_KEYS} different names: device, sensor, or that of a tag"
            ));
        }
        let selection = FleetQuery {
            condition: self.condition.clone(),
            devices: self.devices.clone(),
            ..FleetQuery::default()
        };
        selection.compile()
    }

    /// Returns the times of the readings that are needed, which for an increase include neighbours.
    pub fn needed_times(&self) -> Range<Timestamp> {
        let Range { start, end } = self.times;
        if !self.has_increase {
            return start..end;
        }
        let margin = |time| {
            let step = self.steps.at(time).unwrap_or_default();
            step.end.since(step.start).max(Self::MIN_MARGIN)
        };
        // A neighbour may lie exactly at the end of the margin.
        let after = margin(end) + Duration::from_millis(1);
        start.saturating_sub(margin(Timestamp(start.0.saturating_sub(1))))
            ..end.saturating_add(after)
    }

    /// Returns when the messages with those readings can have arrived.
    pub fn arrivals(&self) -> Range<Timestamp> {
        let Range { start, end } = self.needed_times();
        if self.measurement.has_times() {
            start.saturating_sub(MAX_SKEW)..Timestamp::MAX
        } else {
            start..end
        }
    }

    /// Returns the part of `times` that lies within the range.
    pub fn clip(&self, times: Range<Timestamp>) -> Range<Timestamp> {
        times.start.max(self.times.start)..times.end.min(self.times.end)
    }

    /// Returns the step that contains a time. Without steps, that is the whole range.
    pub(super) fn step_at(&self, time: Timestamp) -> Range<Timestamp> {
        self.steps.at(time).unwrap_or_else(|| self.times.clone())
    }
}

impl GroupKey {
    pub fn parse(name: &str) -> Self {
        match name.trim() {
            "device" | "deviceId" => Self::Device,
            "sensor" => Self::Sensor,
            tag => Self::Tag(tag.to_owned()),
        }
    }

    pub fn name(&self) -> &str {
        match self {
            Self::Device => "device",
            Self::Sensor => "sensor",
            Self::Tag(name) => name,
        }
    }
}
