use tokio::time::Instant;

use crate::nemesis::ground::Impairment;
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// Limits a node's outgoing bandwidth. Excess packets are queued, and dropped if they wait too long.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let network = match scene.ground.network() {
        Ok(network) => network,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let started_at = Instant::now();
    let guard = network.burden(place, Impairment::Throttle)?;
    let progress = scene.wait_for_clients(&[place]).await;
    scene.hold().await;
    let by = guard.by();
    let held_back = guard.lift();
    let ended = Instant::now();
    progress?;
    Ok(Hit {
        places: vec![place],
        started_at,
        ended,
        hold: Hold::seen(held_back > 0, "nothing was held back"),
        note: format!("2 Mbit/s, by {by}; {held_back} packets were held back"),
    })
}
