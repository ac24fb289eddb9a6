//! The requests for the latest values and the readings of many devices.

use std::ops::Range;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::body::Decoder;
use roost_model::customer::Customers;
use roost_model::telemetry::{FleetQuery, Keep, Measurement, PreviewQuery, ReadingQuery};
use roost_model::{DeviceId, ETag, Timestamp};
use roost_partition::SummaryBatch;

/// Reads a partition's page of the fleet's table, with a row for each sensor of these measurements.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadSensors(pub FleetQuery, pub Vec<Measurement>);

/// Tries a measurement on a sample of a partition's devices.
#[derive(Debug, Clone, Encode, Decode)]
pub struct PreviewMeasurement(pub Box<PreviewQuery>);

/// Lists the fields that look like readings, rather than constants or counters, in a sample of the selected devices.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListVaryingFields(pub FleetQuery);

/// Tries a decoder on a sample of a partition's devices.
#[derive(Debug, Clone, Encode, Decode)]
pub struct PreviewDecoder(pub Box<Decoder>);

/// Reads which of some devices belong to these customers.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadOwnDevices(pub Customers, pub Vec<DeviceId>);

/// Computes a partition's part of a report.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ComputeReport {
    pub query: Box<ReadingQuery>,
    /// The version of the hub's decoders. A leader with another one has the caller try again.
    pub decoders: Option<ETag>,
}

impl ComputeReport {
    /// How long a leader works on a report, or waits to begin.
    pub const TIME_LIMIT: Duration = Duration::from_secs(60);
}

/// Adds readings to the summaries of a partition's devices. Another partition sends them if a restore has moved the devices.
#[derive(Debug, Clone, Encode, Decode)]
pub struct MergeSummaries(pub Box<SummaryBatch>);

/// Reads the state of the summaries with this [id](Keep::id).
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadSummaryStatus(pub Timestamp);

/// Erases a device's summaries that have readings within `times`. The response has their number.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ForgetSummaries {
    pub keep: Keep,
    pub device: DeviceId,
    pub times: Range<Timestamp>,
}

impl ForgetSummaries {
    /// How long a leader works on the request.
    pub const TIME_LIMIT: Duration = Duration::from_secs(20);
}
