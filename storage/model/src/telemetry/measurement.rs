//! Named measurements: one definition of a quantity, such as temperature, for all the ways in which devices send it.
//!
//! Unless a measurement is [kept](Keep), nothing is stored for it but its definition. The fleet's table, histories, reports, alarm rules and endpoints
//! all get their [readings](SensorReading) from [`Measurement::extract`], whenever they read a message.

mod candidates;
mod clock;
mod extract;
mod findings;
mod handover;
mod history;
mod keep;
mod parsed;
mod pattern;
mod preview;
mod proposals;
mod senml;
mod source;
mod warnings;

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

pub(crate) use self::clock::plausible_time;
pub use self::clock::{Clock, MAX_SENSOR_LEAD, MAX_SKEW};
pub(crate) use self::extract::Envelope;
pub use self::extract::{InvalidReading, SensorReading};
pub use self::history::{ReadingHistory, ReadingStats};
pub use self::keep::Keep;
pub use self::parsed::Parsed;
pub use self::preview::{
    DecoderPreview, MeasurementPreview, PreviewQuery, Proposal, SourceSummary,
};
pub use self::source::Source;
pub use self::warnings::PreviewWarning;
use crate::body::Decoders;
use crate::codec::Extension;
use crate::etag::ETag;
use crate::level::Level;

/// Captures a part of a topic or of a key, or a position in an array, as the name of a sensor.
const SENSOR_PLACEHOLDER: &str = "{sensor}";
const MAX_UNIT_CHARS: usize = 32;
const MAX_DECIMALS: u8 = 12;

/// The definition of a measurement.
#[derive(Debug, Clone, Default, PartialEq, Encode, Decode)]
pub struct Measurement {
    /// Since level 11.
    pub keep: Extension<Keep>,
    /// Affects only how values are displayed, as does `decimals`.
    pub unit: String,
    pub decimals: Option<u8>,
    /// A reading below this is invalid.
    pub min: Option<f64>,
    pub max: Option<f64>,
    pub sources: Vec<Source>,
}

/// What a hub needs to turn messages into readings.
#[derive(Debug, Default)]
pub struct Definitions {
    pub decoders: Decoders,
    pub measurements: BTreeMap<String, Measurement>,
}

impl Definitions {
    /// Returns the kept measurements with their names.
    pub fn kept(&self) -> impl Iterator<Item = (&str, &Measurement, Keep)> {
        Keep::among(&self.measurements)
    }
}

// A valid definition has no NaN.
impl Eq for Measurement {}

impl Measurement {
    pub const MAX_SOURCES: usize = 32;
    /// The maximum number of one device's sensors that a table shows.
    pub const MAX_SENSORS: usize = 256;
    pub const MAX_SENSOR_BYTES: usize = 256;
    /// Each sensor that is found extends a search through a device's messages by this many.
    pub const MESSAGES_PER_SENSOR: u64 = 8;

    /// Checks everything but that there is a source, which a preview does without.
    ///
    /// # Errors
    /// Returns what is wrong.
    pub fn check(&self) -> Result<(), String> {
        if self.unit.chars().count() > MAX_UNIT_CHARS || self.unit.contains(char::is_control) {
            return Err(format!(
                "unit has at most {MAX_UNIT_CHARS} characters, and no control characters"
            ));
        }
        if self.decimals > Some(MAX_DECIMALS) {
            return Err(format!("decimals must be 0 to {MAX_DECIMALS}"));
        }
        check_finite("min and max", [self.min, self.max])?;
        if self.min.zip(self.max).is_some_and(|(min, max)| min > max) {
            return Err("min must not be greater than max".to_owned());
        }
        if self.sources.len() > Self::MAX_SOURCES {
            return Err(format!(
                "a measurement has at most {} sources",
                Self::MAX_SOURCES
            ));
        }
        if let Some(keep) = self.keep.get() {
            Keep::check(keep.period, keep.step)?;
        }
        for (index, source) in self.sources.iter().enumerate() {
            source
                .check()
                .map_err(|error| format!("sources[{index}]: {error}"))?;
        }
        Ok(())
    }

    /// Returns an entity tag that changes with the definition.
    pub fn etag(&self) -> ETag {
        ETag::of_content(self)
    }

    /// Returns whether this definition gives all the readings that `earlier` gives.
    pub fn extends(&self, earlier: &Self) -> bool {
        self.min
            .is_none_or(|min| earlier.min.is_some_and(|it| min <= it))
            && self
                .max
                .is_none_or(|max| earlier.max.is_some_and(|it| it <= max))
            && self.sources.starts_with(&earlier.sources)
    }

    /// Returns whether both definitions give the same readings.
    pub fn reads_like(&self, other: &Self) -> bool {
        self.extends(other) && other.extends(self)
    }

    /// Returns the level that a cluster needs to read the definition.
    pub fn level(&self) -> Level {
        self.sources
            .iter()
            .map(Source::level)
            .chain(self.keep.get().map(|_| Level::V0_8))
            .max()
            .unwrap_or(Level::FLOOR)
    }

    /// Returns whether a reading can be older than its message.
    pub fn has_times(&self) -> bool {
        self.sources.iter().any(|source| !source.time.is_empty())
    }

    /// Returns the members of a body's object that sources without a topic can read, or `None` if that can be any.
    pub(crate) fn members(&self) -> Option<Vec<&str>> {
        let sources = self.sources.iter().filter(|source| source.topic.is_empty());
        let mut names = Vec::new();
        for source in sources.clone() {
            let formulas = [&source.when, &source.value]
                .into_iter()
                .filter_map(Parsed::get);
            names.extend(formulas.flat_map(|formula| formula.members()));
        }
        for path in sources.flat_map(|it| [&it.path, &it.sensor, &it.time]) {
            if path.contains('{') {
                return None;
            }
            // A key may contain dots and brackets.
            let ends = path
                .match_indices(['.', '['])
                .map(|(end, _)| end)
                .chain([path.len()]);
            names.extend(ends.map(|end| &path[..end]).filter(|name| !name.is_empty()));
        }
        Some(names)
    }

    pub fn is_in_range(&self, value: f64) -> bool {
        value.is_finite()
            && self.min.is_none_or(|min| min <= value)
            && self.max.is_none_or(|max| value <= max)
    }

    /// Returns a clause such as "valid readings are from -55 to 125".
    pub fn describe_range(&self) -> String {
        match (self.min, self.max) {
            (Some(min), Some(max)) => format!("valid readings are from {min} to {max}"),
            (Some(min), None) => format!("valid readings are at least {min}"),
            (None, Some(max)) => format!("valid readings are at most {max}"),
            (None, None) => "valid readings are finite".to_owned(),
        }
    }

    /// Formats a value with its decimals and unit.
    pub fn format(&self, value: f64) -> String {
        let number = match self.decimals {
            Some(decimals) => format!("{value:.*}", usize::from(decimals)),
            None => value.to_string(),
        };
        format!("{number} {}", self.unit).trim_end().to_owned()
    }
}

fn check_finite(names: &str, numbers: [Option<f64>; 2]) -> Result<(), String> {
    let are_finite = numbers.into_iter().flatten().all(f64::is_finite);
    are_finite
        .then_some(())
        .ok_or_else(|| format!("{names} must be finite numbers"))
}

/// Rounds to 12 significant digits, which hides the errors of binary fractions.
pub(super) fn round(value: f64) -> f64 {
    // Formatting is slow, and most values are exact.
    if (value * 1000.0).round() / 1000.0 == value && value.abs() < 1e9 {
        return value;
    }
    format!("{value:.11e}").parse().unwrap_or(value)
}

#[cfg(test)]
pub(super) mod tests;
