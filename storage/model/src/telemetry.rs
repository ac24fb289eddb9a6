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
#[doc(hidden)]
pub use csv::spreadsheet_cell;
#[doc(hidden)]
pub use fields::{DEVICE_PLACEHOLDER, Fields};
#[doc(hidden)]
pub use fleet::{FleetField, FleetOrder, FleetPage, FleetQuery, FleetRow, FleetValue, OpenAlarms};
pub use latest::LatestValues;
#[doc(hidden)]
pub use number::number_in;
pub use query::{EventQuery, ScanSummary};
pub use series::{Aggregates, Series};
#[doc(hidden)]
pub use series::{ExactIntegers, ExactSeries};

#[cfg(test)]
mod tests;
