use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// Percent of the packets to the node that are lost.
const LOSS_PERCENT: u32 = 10;

/// Drops a share of the packets that nodes and clients send to one node.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let network = match scene.ground.network() {
        Ok(network) => network,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let started_at = Instant::now();
    let mut filter = network.tear();
    filter.lose(place, &format!("numgen random mod 100 < {LOSS_PERCENT}"))?;
    let progress = scene.wait_for_clients(&[place]).await;
    scene.hold().await;
    let lost = filter.lost();
    drop(filter);
    let ended = Instant::now();
    progress?;
    let lost = lost?;
    Ok(Hit {
        places: vec![place],
        started_at,
        ended,
        hold: Hold::seen(lost > 0, "no packet was lost"),
        note: format!("{lost} packets were lost ({LOSS_PERCENT} %)"),
    })
}
