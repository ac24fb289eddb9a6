use std::io::Write as _;

use super::dead_disk::{self, DiskFailure};
use crate::nemesis::ground::Disks;
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Testbed;

/// Fails all writes and fsyncs of the busiest leader and expects it to exit, then repairs its disk and restarts it.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let failure = DiskFailure {
        kill: |disks, place| match disks.trigger(place) {
            Ok(mut trigger) => Ok(trigger.write_all(b"1").map(|()| None)?),
            Err(error) => Ok(Some(format!("no error can be injected: {error:#}"))),
        },
        seen: |probe, _| probe.is_err(),
        restore: Disks::repair,
    };
    dead_disk::inject(scene, failure).await
}
