//! Staggers disk-heavy work across nodes.

use roost_model::NodeId;

/// Returns a node's offset in `0..range`. Nodes with consecutive ids get well-spread offsets, whatever the number of
/// nodes.
pub(crate) fn offset(node: NodeId, range: u64) -> u64 {
    // 2^32 divided by the golden ratio.
    let offset = (node.get() as u32).wrapping_mul(0x9e37_79b9);
    ((u128::from(offset) * u128::from(range)) >> 32) as u64
}
