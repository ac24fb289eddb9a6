//! Requests about silent devices.

use bincode::{Decode, Encode};
use roost_model::DeviceId;

/// Reads a partition's alarm counts, keyed by the creation time of each alarm rule.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CountAlarms;

/// Reads when each device last sent telemetry.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadLastMessages(pub(crate) Vec<DeviceId>);
