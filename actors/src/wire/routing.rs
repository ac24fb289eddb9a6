//! The requests about a partition's lanes and their dead letters.

use bincode::{Decode, Encode};
use roost_model::routing::{LaneId, LaneRecord};
use roost_model::{SequenceNumber, Timestamp};

/// Sent only in hubs that have routes, so at level 5 and above.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadLanes;

/// Dead-letters an event that waits.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct SkipEvent {
    pub(crate) lane: LaneId,
    pub(crate) sequence: SequenceNumber,
}

/// Answers with a page of dead letters; an empty one is the last.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListLaneDeadLetters {
    pub(crate) lane: LaneId,
    pub(crate) from: SequenceNumber,
}

/// Has the lane send one dead letter again, or all. Answers whether there is any.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ResendLaneDeadLetters {
    pub(crate) lane: LaneId,
    pub(crate) only: Option<SequenceNumber>,
}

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
