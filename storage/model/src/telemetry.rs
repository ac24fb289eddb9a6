//! Queries over stored events: which events match, their fields and readings, and aggregates of those.

mod csv;
mod fields;
mod fleet;
mod items;
mod latest;
mod measurement;
mod query;
mod report;
mod series;

pub use crate::condition::Formula;
pub use csv::{csv_cell, spreadsheet_cell, spreadsheet_file};
pub use fields::Fields;
pub use fleet::{
    FleetField, FleetOrder, FleetPage, FleetQuery, FleetRow, FleetValue, OpenAlarms, SensorRow,
};
pub use latest::LatestValues;
pub use measurement::{
    Clock, DecoderPreview, Definitions, InvalidReading, Keep, MAX_SENSOR_LEAD, MAX_SKEW,
    Measurement, MeasurementPreview, Parsed, PreviewQuery, PreviewWarning, Proposal,
    ReadingHistory, ReadingStats, SensorReading, Source, SourceSummary,
};
pub(crate) use measurement::{Envelope, plausible_time};
pub use query::{EventQuery, ScanSummary};
pub use report::{
    Aggregate, Caveat, DeviceReadings, EventOrigin, Fit, GroupKey, PendingReading, ReadingQuery,
    Report, ReportRow, SensorWindow, StepLength, StepSummary, Steps, SummaryRow, Unjudged,
    WindowSummary,
};
pub use series::{Aggregates, Series};
pub use series::{ExactIntegers, ExactSeries};

#[cfg(test)]
mod tests;
