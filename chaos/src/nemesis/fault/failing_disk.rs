use std::io::Write as _;

use super::dead_disk::{self, DiskFailure};
use crate::nemesis::ground::Disks;
use crate::nemesis::hit::Injection;
use crate::nemesis::scene::Testbed;

/// Fails all writes and fsyncs of the busiest leader and expects it to exit, then repairs its disk and restarts it.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let failure = DiskFailure {
        cause: |disks, machine| match disks.trigger(machine) {
            Ok(mut trigger) => Ok(trigger.write_all(b"1").map(|()| None)?),
            Err(error) => Ok(Some(format!("no error can be injected: {error:#}"))),
        },
        took_effect: |probe, _| probe.is_err(),
        restore: Disks::repair,
    };
    dead_disk::inject(testbed, failure).await
}
