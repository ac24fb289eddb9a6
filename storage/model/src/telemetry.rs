//! Queries over the stored events of a device: which events match, their fields, and aggregates of those.

mod csv;
mod fields;
mod fleet;
mod items;
mod latest;
mod number;
mod query;
mod series;

pub use csv::csv_cell;
pub use csv::spreadsheet_cell;
pub use fields::{DEVICE_PLACEHOLDER, Fields};
pub use fleet::{FleetField, FleetOrder, FleetPage, FleetQuery, FleetRow, FleetValue, OpenAlarms};
pub use latest::LatestValues;
pub use number::number_in;
pub use query::{EventQuery, ScanSummary};
pub use series::{Aggregates, Series};
pub use series::{ExactIntegers, ExactSeries};

#[cfg(test)]
mod tests;
