//! The request that the node running a query (its coordinator) sends to a partition's leader.

pub(crate) mod wanted;

use bincode::{Decode, Encode};
use roost_partition::{QueryPart, QueryPlan, QuerySlice};

use wanted::Wanted;

/// Runs a slice, which is one time-limited step of a query over one partition.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct RunQuerySlice {
    /// The query's text, already validated by the coordinator.
    pub(crate) text: String,
    pub(crate) slice: QuerySlice,
    /// The time budget, in milliseconds.
    pub(crate) work_ms: u32,
    /// Whether the caller still waits.
    pub(crate) wanted: Wanted,
}

/// The result of a slice.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct QueryAnswer {
    pub(crate) part: QueryPart,
    /// The key after which to resume, or `None` at the end of the partition.
    pub(crate) next: Option<Vec<u8>>,
    pub(crate) plan: QueryPlan,
    /// The number of rows scanned.
    pub(crate) looked_at: u64,
}
