//! The requests for the latest values of many devices.

use bincode::{Decode, Encode};
use roost_model::telemetry::{FleetQuery, Measurement, PreviewQuery};

/// Reads a partition's page of the fleet's table.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadFleet(pub(crate) FleetQuery);

/// Like [`ReadFleet`], with labels, and with a row for each sensor of these measurements.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadSensors(pub(crate) FleetQuery, pub(crate) Vec<Measurement>);

/// Tries a measurement on a sample of a partition's devices.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct PreviewMeasurement(pub(crate) Box<PreviewQuery>);

/// Lists the fields that look like readings, rather than constants or counters, in a sample of the selected devices.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListVaryingFields(pub(crate) FleetQuery);
