use rustix::process::Signal;
use tokio::time::Instant;

use super::wrong_clock::{Stored, wait_for_offset, wait_for_peer_offset};
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// The clock offset in seconds. It exceeds the default lifetime of cloud-to-device messages.
const OFFSET_SECONDS: i32 = -3 * 60 * 60;

/// Simulates a suspended virtual machine: the busiest leader resumes with its wall clock hours behind, and the clock is
/// corrected shortly after.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, led) = scene.busiest().await?;
    let id = scene.id(place)?;
    if let Err(why) = scene.ground.clocks() {
        return Ok(Hit::skipped(why));
    }
    let stored = Stored::before(scene, place).await?;
    let started_at = Instant::now();
    scene.fleet.signal(id, Signal::STOP)?;
    let progress = scene.wait_for_progress_without(place).await;
    let elected = started_at.elapsed().as_millis();
    if progress.is_ok() {
        scene.hold().await;
    }
    let set = scene.set_clock(place, OFFSET_SECONDS);
    scene.fleet.signal(id, Signal::CONT)?;
    let seen = wait_for_offset(scene, place, OFFSET_SECONDS).await;
    let reported = hold_and_check(scene, place, &stored).await;
    scene.set_clock(place, 0)?;
    let ended = Instant::now();
    progress.and(set).and(reported)?;
    wait_for_offset(scene, place, 0).await?;
    wait_for_peer_offset(scene, place, 0).await?;
    stored.check_unchanged(scene).await?;
    Ok(Hit {
        places: vec![place],
        started_at,
        ended,
        hold: Hold::seen(seen.is_ok(), "its Date header was correct"),
        note: format!(
            "it led {led} partitions; the others resumed after {elected} ms; it woke up {} hours behind",
            -OFFSET_SECONDS / 3600
        ),
    })
}

/// Checks that clients make progress while the clock is behind, and that no event timestamp is taken from that clock.
async fn hold_and_check(scene: &Testbed, place: u64, stored: &Stored) -> anyhow::Result<()> {
    wait_for_peer_offset(scene, place, OFFSET_SECONDS).await?;
    scene.hold().await;
    stored.check_unchanged(scene).await
}
