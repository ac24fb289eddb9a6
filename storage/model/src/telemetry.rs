//! Queries over the stored events of a device: which events match, their fields, and aggregates of those.

mod csv;
mod fields;
mod fleet;
mod items;
mod latest;
mod measurement;
mod number;
mod query;
mod series;

pub use csv::{csv_cell, spreadsheet_cell, spreadsheet_file};
pub use fields::{DEVICE_PLACEHOLDER, Fields};
pub use fleet::{
    FleetField, FleetOrder, FleetPage, FleetQuery, FleetRow, FleetValue, OpenAlarms, SensorRow,
};
pub use latest::LatestValues;
pub(crate) use measurement::plausible_time;
pub use measurement::{
    InvalidReading, MAX_SENSOR_LEAD, Measurement, MeasurementPreview, PreviewQuery, Proposal,
    ReadingHistory, ReadingStats, SensorReading, Source, SourceSummary,
};
pub use number::number_in;
pub use query::{EventQuery, ScanSummary};
pub use series::{Aggregates, Series};
pub use series::{ExactIntegers, ExactSeries};

#[cfg(test)]
mod tests;
