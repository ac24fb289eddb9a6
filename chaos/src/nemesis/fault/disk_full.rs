use std::io::{self, ErrorKind};
use std::time::Duration;

use super::dead_disk::{self, DiskFailure};
use crate::nemesis::ground::Disks;
use crate::nemesis::hit::Injection;
use crate::nemesis::scene::Testbed;

/// Fills the busiest leader's disk and expects the node to exit, then frees the space and restarts the node.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let failure = DiskFailure {
        cause: |disks, machine| disks.fill(machine).map(|()| None),
        // The probe write may succeed, because the node's exit frees the deleted files that it still had open.
        took_effect: |probe, end| is_full(probe) || end.contains("No space left on device"),
        restore: Disks::free,
    };
    dead_disk::inject(testbed, failure).await
}

fn is_full(probe: &io::Result<Duration>) -> bool {
    matches!(probe, Err(error) if error.kind() == ErrorKind::StorageFull)
}
