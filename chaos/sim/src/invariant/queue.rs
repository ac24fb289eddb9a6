//! However slow a disk is, a bounded number of bytes waits to be written to its log.

use crate::world::World;

/// A node admits entries until 8 MiB are queued, and each group may then add those that it has already admitted.
const MAX_QUEUED_BYTES: u64 = 16 << 20;

pub(crate) fn check(world: &World) -> Vec<String> {
    let violations = world.nodes.iter().filter_map(|(id, node)| {
        let bytes = node.peak_queued_bytes();
        (bytes > MAX_QUEUED_BYTES)
            .then(|| format!("the log's queue is bounded: n{id} queued {bytes} bytes"))
    });
    violations.collect()
}
