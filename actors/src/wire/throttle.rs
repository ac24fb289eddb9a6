//! The usage reports that nodes exchange to share a hub's limits.

use bincode::{Decode, Encode};
use roost_model::throttle::OperationClass;
use roost_model::{Incarnation, NodeId};

/// One node's use of a hub.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReportDemand {
    pub(crate) node: NodeId,
    /// The number of operations of each class requested in the last second.
    pub(crate) demand: [u32; OperationClass::ALL.len()],
    pub(crate) connections: u64,
    /// The current day, as the number of days since the Unix epoch.
    pub(crate) day: u64,
    /// That day's message count for each known node incarnation. Nodes relay each other's counts, because a node loses
    /// its own count when it restarts.
    pub(crate) messages: Vec<((NodeId, Incarnation), u64)>,
}
