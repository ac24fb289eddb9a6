//! The usage reports that nodes exchange to share a hub's limits.

use bincode::{Decode, Encode};
use roost_model::throttle::OperationClass;
use roost_model::{Incarnation, NodeId};

/// One node's use of a hub.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReportDemand {
    pub(crate) node: NodeId,
    /// Operations of each class that were asked for in the last second.
    pub(crate) demand: [u32; OperationClass::ALL.len()],
    pub(crate) connections: u64,
    /// Days since 1970.
    pub(crate) day: u64,
    /// That day's message count for each known node incarnation. They are relayed because a restart loses a node's own.
    pub(crate) messages: Vec<((NodeId, Incarnation), u64)>,
}
