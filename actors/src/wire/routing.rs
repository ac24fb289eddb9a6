//! The request for the state of a partition's lanes.

use bincode::{Decode, Encode};
use roost_model::Timestamp;
use roost_model::routing::{LaneId, LaneRecord};

/// Sent only in hubs that have routes, so at level 5 and above.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadLanes;

/// One endpoint in one partition, as its leader sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct LaneReport {
    pub id: LaneId,
    pub record: LaneRecord,
    /// Events that the lane has not passed yet, whether routes select them or not.
    pub backlog: u64,
    /// When the oldest of these was enqueued.
    pub waiting_since: Option<Timestamp>,
}
