//! The form in which endpoints get a reading.

use serde::{Serialize, Serializer};

use crate::time::Timestamp;

/// A valid reading, as an endpoint gets it.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct RoutedReading {
    pub measurement: String,
    /// Empty for a device's only sensor.
    pub sensor: String,
    #[serde(serialize_with = "serialize_time")]
    pub time: Timestamp,
    pub value: f64,
    pub unit: String,
    /// Zero if the time is the reading's own, so that a repeat has the same key. Otherwise it differs for all readings
    /// of the sensor.
    #[serde(skip)]
    pub ordinal: u64,
}

fn serialize_time<S: Serializer>(time: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(time)
}
