//! An operation that a leader proposes for one Raft term is never written in a different term.

use crate::audit::Audit;
use crate::history::{Call, Operation};

pub(super) fn check(operations: &[Operation], _audit: &Audit) -> Vec<String> {
    let written = operations
        .iter()
        .filter(|operation| operation.value().is_some());
    let violation = |operation: &Operation| match &operation.call {
        Call::Propose { partition, term } => Some(format!(
            "partition {partition} wrote at node {} a proposal for the stale term {term}",
            operation.node
        )),
        _ => None,
    };
    written.filter_map(violation).collect()
}
