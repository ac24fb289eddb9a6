//! Queries over the stored events of devices.

use bincode::{Decode, Encode};
use roost_model::codec::Extension;
use roost_model::document::HistorySettings;
use roost_model::telemetry::{
    EventQuery, ExactSeries, LatestValues, ReadingHistory, ScanSummary, Series,
};
use roost_model::{ETag, Record, SequenceNumber, Timestamp};

/// Runs a query at any replica, so that only its result crosses the network.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ScanEvents {
    pub query: Box<EventQuery>,
    pub budget: HistorySettings,
    /// The initial result, which the response returns with the matching events added.
    pub collector: Box<Collector>,
    /// The version of the hub's decoders, if it has any. A replica with another one does not serve the query.
    pub decoders: Extension<ETag>,
    /// Whether a replica that has no contact with a leader may serve the query.
    pub lenient: bool,
}

/// Accumulates the result of a query.
#[derive(Debug, Clone, Encode, Decode)]
pub enum Collector {
    Events {
        limit: usize,
        events: Vec<(SequenceNumber, Timestamp, Record)>,
    },
    Latest(LatestValues),
    Series(Series),
    ExactSeries(ExactSeries),
    Readings(ReadingHistory),
}

/// The response to [`ScanEvents`].
#[derive(Debug, Clone, Encode, Decode)]
pub struct Scanned {
    pub collector: Collector,
    pub summary: ScanSummary,
}
