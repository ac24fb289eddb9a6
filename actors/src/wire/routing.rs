//! Requests about a partition's route workers and their dead letters.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::routing::{RouteWorkerId, RouteWorkerRecord};
use roost_model::{ETag, SequenceNumber, Timestamp};

/// Reads the route workers' reports.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadRouteWorkers;

/// Dead-letters a pending event.
#[derive(Debug, Clone, Encode, Decode)]
pub struct SkipEvent {
    pub worker: RouteWorkerId,
    pub sequence: SequenceNumber,
}

/// Lists a page of dead letters. An empty page marks the end.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListRouteDeadLetters {
    pub worker: RouteWorkerId,
    pub from: SequenceNumber,
}

/// Counts the dead letters that a listing would return. The response also has the oldest retained event.
#[derive(Debug, Clone, Encode, Decode)]
pub struct CountRouteDeadLetters(pub RouteWorkerId);

/// Schedules one or all dead letters for resending. The response says whether any matched.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ResendRouteDeadLetters {
    pub worker: RouteWorkerId,
    pub only: Option<SequenceNumber>,
}

/// Asks, for each instance of an Alertmanager, whether it has the partition's open alarms. Starts a round if needed.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ConfirmAlertRound {
    pub(crate) worker: RouteWorkerId,
    pub(crate) routing: ETag,
    /// How long ago each instance may last have lost alerts. Older rounds do not count.
    pub(crate) max_ages: Vec<Option<Duration>>,
}

/// The state of one endpoint's route worker in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RouteWorkerReport {
    pub id: RouteWorkerId,
    pub record: RouteWorkerRecord,
    /// The number of events at or after the worker's cursor, whether or not a route selects them.
    pub backlog: u64,
    /// When the oldest of these was enqueued.
    pub waiting_since: Option<Timestamp>,
}
