use std::os::unix::process::ExitStatusExt;

use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

const SIGKILL: i32 = 9;

/// Kills the node that leads the most partitions with SIGKILL, and restarts it.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, led) = scene.busiest().await?;
    let started_at = Instant::now();
    let status = scene.fleet.kill(scene.id(place)?)?;
    let progress = scene.wait_for_progress_without(place).await;
    let elected = started_at.elapsed().as_millis();
    if progress.is_ok() {
        scene.hold().await;
    }
    let ended = Instant::now();
    scene.start(place)?;
    progress?;
    Ok(Hit {
        places: vec![place],
        started_at,
        ended,
        hold: Hold::seen(status.signal() == Some(SIGKILL), status.to_string()),
        note: format!("it led {led} partitions; the others resumed after {elected} ms"),
    })
}
