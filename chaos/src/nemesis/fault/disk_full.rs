use std::io::{self, ErrorKind};
use std::time::Duration;

use super::dead_disk::{self, Death};
use crate::nemesis::ground::Disks;
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Scene;

/// Fills the busiest leader's disk and expects the node to exit, then frees the space and restarts the node.
pub(super) async fn strike(scene: &mut Scene) -> anyhow::Result<Hit> {
    let death = Death {
        kill: |disks, place| disks.fill(place).map(|()| None),
        // Exiting frees the space of deleted files that the node still had open.
        seen: |probe, end| is_full(probe) || end.contains("No space left on device"),
        mend: Disks::free,
    };
    dead_disk::strike(scene, death).await
}

fn is_full(probe: &io::Result<Duration>) -> bool {
    matches!(probe, Err(error) if error.kind() == ErrorKind::StorageFull)
}
