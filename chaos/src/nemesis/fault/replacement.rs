use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// Kills a node, erases its data, and replaces it with a new node.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, led) = scene.busiest().await?;
    let old = scene.id(place)?;
    let started_at = Instant::now();
    scene.fleet.kill(old)?;
    let progress = scene.wait_for_progress_without(place).await;
    let ended = Instant::now();
    let new = scene.replace(place).await?;
    progress?;
    Ok(Hit {
        places: vec![place],
        started_at,
        ended,
        hold: Hold::Installed,
        note: format!("it led {led} partitions; node {new} took the place of node {old}"),
    })
}
