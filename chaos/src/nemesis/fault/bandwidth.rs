use tokio::time::Instant;

use crate::nemesis::ground::Burden;
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Scene;

/// Limits a node's outgoing bandwidth. Excess packets are queued, and dropped if they wait too long.
pub(super) async fn strike(scene: &mut Scene) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let network = match scene.ground.network() {
        Ok(network) => network,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let begun = Instant::now();
    let burdened = network.burden(place, Burden::Narrow)?;
    let went = scene.gets_on(&[place]).await;
    scene.hold().await;
    let by = burdened.by();
    let held_back = burdened.lift();
    let ended = Instant::now();
    went?;
    Ok(Hit {
        places: vec![place],
        begun,
        ended,
        hold: Hold::seen(held_back > 0, "nothing was held back"),
        note: format!("2 Mbit/s, by {by}; {held_back} packets were held back"),
    })
}
