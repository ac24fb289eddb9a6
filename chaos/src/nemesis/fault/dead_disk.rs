//! Steps shared by the faults in which a disk stops accepting writes.

use std::io;
use std::time::Duration;

use tokio::time::Instant;

use crate::nemesis::ground::Disks;
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// Callbacks that inject, verify and repair a disk failure.
pub(super) struct DiskFailure {
    /// Injects the failure, or returns why this machine does not support it.
    pub(super) kill: fn(&Disks, u64) -> anyhow::Result<Option<String>>,
    /// Returns whether the failure took effect, given a probe write's result and the node's exit message.
    pub(super) seen: fn(&io::Result<Duration>, &str) -> bool,
    pub(super) restore: fn(&Disks, u64) -> anyhow::Result<()>,
}

/// Fails the busiest leader's disk and expects the node to exit, then repairs the disk and restarts the node.
pub(super) async fn inject(scene: &mut Testbed, failure: DiskFailure) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let disks = match scene.ground.disks() {
        Ok(disks) => disks,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let started_at = Instant::now();
    if let Some(why) = (failure.kill)(disks, place)? {
        return Ok(Hit::skipped(why));
    }
    let progress = scene.wait_for_progress_without(place).await;
    let after = started_at.elapsed().as_millis();
    if progress.is_ok() {
        scene.hold().await;
    }
    let probe = Disks::probe(&disks.folder(place));
    let end = scene.wait_for_exit(place).await;
    let ended = Instant::now();
    (failure.restore)(scene.ground.disks().map_err(anyhow::Error::msg)?, place)?;
    let recovery = scene.revive(place).await?;
    progress?;
    let end = end?;
    Ok(Hit {
        places: vec![place],
        started_at,
        ended,
        hold: Hold::seen(
            (failure.seen)(&probe, &end),
            format!("probe write: {probe:?}"),
        ),
        note: format!("the others resumed after {after} ms; {end}; {recovery}"),
    })
}
