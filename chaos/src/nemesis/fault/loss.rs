use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Scene;

/// Percent of the packets to the node that are lost.
const LOST: u32 = 10;

/// Drops a share of the packets that nodes and clients send to one node.
pub(super) async fn strike(scene: &mut Scene) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let network = match scene.ground.network() {
        Ok(network) => network,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let begun = Instant::now();
    let mut torn = network.tear();
    torn.lose(place, &format!("numgen random mod 100 < {LOST}"))?;
    let went = scene.gets_on(&[place]).await;
    scene.hold().await;
    let lost = torn.lost();
    drop(torn);
    let ended = Instant::now();
    went?;
    let lost = lost?;
    Ok(Hit {
        places: vec![place],
        begun,
        ended,
        hold: Hold::seen(lost > 0, "no packet was lost"),
        note: format!("{lost} packets were lost, {LOST} in a hundred"),
    })
}
