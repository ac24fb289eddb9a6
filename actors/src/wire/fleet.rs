//! The requests for the latest values of many devices.

use bincode::{Decode, Encode};
use roost_model::telemetry::{FleetQuery, Measurement, PreviewQuery};

/// Reads a partition's page of the fleet's table, with a row for each sensor of these measurements.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadSensors(pub FleetQuery, pub Vec<Measurement>);

/// Tries a measurement on a sample of a partition's devices.
#[derive(Debug, Clone, Encode, Decode)]
pub struct PreviewMeasurement(pub Box<PreviewQuery>);

/// Lists the fields that look like readings, rather than constants or counters, in a sample of the selected devices.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListVaryingFields(pub FleetQuery);
