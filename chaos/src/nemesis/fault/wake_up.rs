use rustix::process::Signal;
use tokio::time::Instant;

use super::wrong_clock::{Stored, wait_for_offset, wait_for_peer_offset};
use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// The clock offset in seconds. It exceeds the default lifetime of cloud-to-device messages.
const OFFSET_SECONDS: i32 = -3 * 60 * 60;

/// Simulates a suspended virtual machine: the busiest leader resumes with its wall clock hours behind, and the clock is
/// corrected shortly after.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, led) = testbed.busiest().await?;
    let id = testbed.id(machine)?;
    if let Err(why) = testbed.environment.clocks() {
        return Ok(Injection::skipped(why));
    }
    let stored = Stored::before(testbed, machine).await?;
    let started_at = Instant::now();
    testbed.fleet.signal(id, Signal::STOP)?;
    let progress = testbed.wait_for_progress_without(machine).await;
    let elected = started_at.elapsed().as_millis();
    if progress.is_ok() {
        testbed.keep_fault_active().await;
    }
    let set = testbed.set_clock(machine, OFFSET_SECONDS);
    testbed.fleet.signal(id, Signal::CONT)?;
    let offset_observed = wait_for_offset(testbed, machine, OFFSET_SECONDS).await;
    let reported = check_during_fault(testbed, machine, &stored).await;
    testbed.set_clock(machine, 0)?;
    let ended = Instant::now();
    progress.and(set).and(reported)?;
    wait_for_offset(testbed, machine, 0).await?;
    wait_for_peer_offset(testbed, machine, 0).await?;
    stored.check_unchanged(testbed).await?;
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::installed_if(offset_observed.is_ok(), "its Date header was correct"),
        note: format!(
            "it led {led} partitions; the others resumed after {elected} ms; it woke up {} hours behind",
            -OFFSET_SECONDS / 3600
        ),
    })
}

/// Checks that clients make progress while the clock is behind, and that no event timestamp is taken from that clock.
async fn check_during_fault(
    testbed: &Testbed,
    machine: u64,
    stored: &Stored,
) -> anyhow::Result<()> {
    wait_for_peer_offset(testbed, machine, OFFSET_SECONDS).await?;
    testbed.keep_fault_active().await;
    stored.check_unchanged(testbed).await
}
