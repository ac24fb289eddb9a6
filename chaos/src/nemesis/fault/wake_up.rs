use rustix::process::Signal;
use tokio::time::Instant;

use super::wrong_clock::{Stored, is_off_by, others_tell};
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Scene;

/// The clock offset in seconds. It exceeds the default lifetime of cloud-to-device messages.
const BEHIND: i32 = -3 * 60 * 60;

/// Simulates a suspended virtual machine: the busiest leader resumes with its wall clock hours behind, and the clock is
/// corrected shortly after.
pub(super) async fn strike(scene: &mut Scene) -> anyhow::Result<Hit> {
    let (place, led) = scene.busiest().await?;
    let id = scene.id(place)?;
    if let Err(why) = scene.ground.clocks() {
        return Ok(Hit::skipped(why));
    }
    let stored = Stored::before(scene, place).await?;
    let begun = Instant::now();
    scene.fleet.signal(id, Signal::STOP)?;
    let went = scene.goes_on_without(place).await;
    let elected = begun.elapsed().as_millis();
    if went.is_ok() {
        scene.hold().await;
    }
    let set = scene.set_clock(place, BEHIND);
    scene.fleet.signal(id, Signal::CONT)?;
    let seen = is_off_by(scene, place, BEHIND).await;
    let told = stays_behind(scene, place, &stored).await;
    scene.set_clock(place, 0)?;
    let ended = Instant::now();
    went.and(set).and(told)?;
    is_off_by(scene, place, 0).await?;
    others_tell(scene, place, 0).await?;
    stored.is_untouched(scene).await?;
    Ok(Hit {
        places: vec![place],
        begun,
        ended,
        hold: Hold::seen(seen.is_ok(), "the time in its answers was right"),
        note: format!(
            "it led {led} partitions; the others got on after {elected} ms; it woke up {} hours behind",
            -BEHIND / 3600
        ),
    })
}

/// Checks that clients make progress while the clock is behind, and that no timestamp comes from it.
async fn stays_behind(scene: &Scene, place: u64, stored: &Stored) -> anyhow::Result<()> {
    others_tell(scene, place, BEHIND).await?;
    scene.hold().await;
    stored.is_untouched(scene).await
}
