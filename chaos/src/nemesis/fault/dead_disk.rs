//! Steps shared by the faults in which a disk stops accepting writes.

use std::io;
use std::time::Duration;

use tokio::time::Instant;

use crate::nemesis::ground::Disks;
use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Callbacks that inject, verify and repair a disk failure.
pub(super) struct DiskFailure {
    /// Injects the failure, or returns why this host does not support it.
    pub(super) cause: fn(&Disks, u64) -> anyhow::Result<Option<String>>,
    /// Returns whether the failure took effect, given a probe write's result and the node's exit message.
    pub(super) took_effect: fn(&io::Result<Duration>, &str) -> bool,
    pub(super) restore: fn(&Disks, u64) -> anyhow::Result<()>,
}

/// Fails the busiest leader's disk and expects the node to exit, then repairs the disk and restarts the node.
pub(super) async fn inject(
    testbed: &mut Testbed,
    failure: DiskFailure,
) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let disks = match testbed.environment.disks() {
        Ok(disks) => disks,
        Err(why) => return Ok(Injection::skipped(why)),
    };
    let started_at = Instant::now();
    if let Some(why) = (failure.cause)(disks, machine)? {
        return Ok(Injection::skipped(why));
    }
    let progress = testbed.wait_for_progress_without(machine).await;
    let after = started_at.elapsed().as_millis();
    if progress.is_ok() {
        testbed.keep_fault_active().await;
    }
    let probe = Disks::probe(&disks.folder(machine));
    let end = testbed.wait_for_exit(machine).await;
    let ended = Instant::now();
    (failure.restore)(
        testbed.environment.disks().map_err(anyhow::Error::msg)?,
        machine,
    )?;
    let recovery = testbed.restart_or_replace(machine).await?;
    progress?;
    let end = end?;
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::installed_if(
            (failure.took_effect)(&probe, &end),
            format!("probe write: {probe:?}"),
        ),
        note: format!("the others resumed after {after} ms; {end}; {recovery}"),
    })
}
