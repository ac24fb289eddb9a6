use std::io::{self, ErrorKind};
use std::time::Duration;

use super::dead_disk::{self, DiskFailure};
use crate::nemesis::ground::Disks;
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Testbed;

/// Fills the busiest leader's disk and expects the node to exit, then frees the space and restarts the node.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let failure = DiskFailure {
        kill: |disks, place| disks.fill(place).map(|()| None),
        // The probe write may succeed, because the node's exit frees the deleted files that it still had open.
        seen: |probe, end| is_full(probe) || end.contains("No space left on device"),
        restore: Disks::free,
    };
    dead_disk::inject(scene, failure).await
}

fn is_full(probe: &io::Result<Duration>) -> bool {
    matches!(probe, Err(error) if error.kind() == ErrorKind::StorageFull)
}
