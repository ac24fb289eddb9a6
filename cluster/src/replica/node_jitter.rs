//! Staggers disk-heavy work across nodes.

use roost_model::NodeId;

/// An offset in `0..range` for a node. Consecutive ids are far apart, however many there are.
pub(crate) fn offset(node: NodeId, range: u64) -> u64 {
    // 2^32 divided by the golden ratio.
    let offset = (node.get() as u32).wrapping_mul(0x9e37_79b9);
    ((u128::from(offset) * u128::from(range)) >> 32) as u64
}
