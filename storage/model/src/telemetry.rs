//! Queries over the stored events of a device: which events match, their fields, and aggregates of those.

mod csv;
mod fields;
mod latest;
mod query;
mod series;

pub use csv::csv_cell;
pub use latest::LatestValues;
pub use query::{EventQuery, ScanSummary};
pub use series::{Aggregates, Series};

#[cfg(test)]
mod tests;
