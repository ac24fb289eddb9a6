//! Named measurements: one definition of a quantity, such as temperature, for all the ways in which devices send it.
//!
//! Nothing is stored for a measurement but its definition. The fleet's table, a device's history and alarm rules all get
//! their [readings](SensorReading) from [`Measurement::extract`], whenever they read a message.

mod candidates;
mod extract;
mod history;
mod pattern;
mod preview;
mod senml;

use bincode::{Decode, Encode};

pub(crate) use self::extract::plausible_time;
pub use self::extract::{InvalidReading, MAX_SENSOR_LEAD, SensorReading};
pub use self::history::{ReadingHistory, ReadingStats};
pub use self::preview::{MeasurementPreview, PreviewQuery, Proposal, SourceSummary};
use super::fields::{DEVICE_PLACEHOLDER, MAX_NAME_BYTES};
use crate::etag::ETag;

/// Captures a part of a topic or of a key as the name of a sensor.
const SENSOR_PLACEHOLDER: &str = "{sensor}";
const MAX_UNIT_CHARS: usize = 32;
const MAX_DECIMALS: u8 = 12;

/// The definition of a measurement.
#[derive(Debug, Clone, Default, PartialEq, Encode, Decode)]
pub struct Measurement {
    /// Affects only how values are displayed, as does `decimals`.
    pub unit: String,
    pub decimals: Option<u8>,
    /// A reading below this is invalid.
    pub min: Option<f64>,
    pub max: Option<f64>,
    pub sources: Vec<Source>,
}

/// One place in which messages have the measurement. An empty string is not set.
#[derive(Debug, Clone, Default, PartialEq, Encode, Decode)]
pub struct Source {
    /// An MQTT filter. Without one, all messages match.
    pub topic: String,
    /// The name of a field without its topic or component. Without one, the value is the whole body.
    pub path: String,
    /// The path of the sensor's name, in an array item around the value or else in the body.
    pub sensor: String,
    /// The path of the reading's time, which is looked up like `sensor`.
    pub time: String,
    /// The sensors to skip.
    pub except: Vec<String>,
    pub scale: Option<f64>,
    /// Added after scaling.
    pub offset: Option<f64>,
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
        (self.min, self.max) == (earlier.min, earlier.max)
            && self.sources.starts_with(&earlier.sources)
    }

    /// Returns whether a reading can be older than its message.
    pub fn has_times(&self) -> bool {
        self.sources.iter().any(|source| !source.time.is_empty())
    }

    /// Returns the members of a body's object that sources without a topic can read, or `None` if that can be any.
    pub(crate) fn members(&self) -> Option<Vec<&str>> {
        let sources = self.sources.iter().filter(|source| source.topic.is_empty());
        let mut names = Vec::new();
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

impl Source {
    fn check(&self) -> Result<(), String> {
        for (name, text) in [
            ("topic", &self.topic),
            ("path", &self.path),
            ("sensor", &self.sensor),
            ("time", &self.time),
        ] {
            if text.len() > MAX_NAME_BYTES {
                return Err(format!("{name} has at most {MAX_NAME_BYTES} bytes"));
            }
            if name != "topic" && text.starts_with("$body") {
                return Err(format!(
                    "{name} is written without $body, as in `env.temperature`"
                ));
            }
            let mut rest = text.replace(DEVICE_PLACEHOLDER, "");
            if matches!(name, "topic" | "path") {
                rest = rest.replace(SENSOR_PLACEHOLDER, "");
            }
            if rest.contains(['{', '}']) {
                return Err(format!(
                    "{name} has an unknown placeholder: there are {DEVICE_PLACEHOLDER}, and in topic and path {SENSOR_PLACEHOLDER}"
                ));
            }
        }
        pattern::check_topic(&self.topic)?;
        pattern::check_path(&self.path)?;
        check_finite("scale and offset", [self.scale, self.offset])?;
        if self.scale == Some(0.0) {
            return Err("scale must not be 0".to_owned());
        }
        Ok(())
    }

    /// Returns the name that the source's field has in a device's history.
    pub fn field_name(&self) -> String {
        let has_dot =
            !(self.topic.is_empty() || self.path.is_empty() || self.path.starts_with('['));
        [
            self.topic.as_str(),
            if has_dot { "." } else { "" },
            &self.path,
        ]
        .concat()
    }
}

fn check_finite(names: &str, numbers: [Option<f64>; 2]) -> Result<(), String> {
    let are_finite = numbers.into_iter().flatten().all(f64::is_finite);
    are_finite
        .then_some(())
        .ok_or_else(|| format!("{names} must be finite numbers"))
}

/// Rounds to 12 significant digits, which hides the errors of binary fractions.
fn round(value: f64) -> f64 {
    format!("{value:.11e}").parse().unwrap_or(value)
}

#[cfg(test)]
mod tests;
