//! The request for the latest values of many devices.

use bincode::{Decode, Encode};
use roost_model::telemetry::FleetQuery;

/// Reads a partition's page of the fleet's table.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadFleet(pub(crate) FleetQuery);
