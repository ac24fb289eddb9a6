use tokio::time::Instant;

use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Percent of the packets to the node that are lost.
const LOSS_PERCENT: u32 = 10;

/// Drops a share of the packets that nodes and clients send to one node.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let network = match testbed.environment.network() {
        Ok(network) => network,
        Err(why) => return Ok(Injection::skipped(why)),
    };
    let started_at = Instant::now();
    let mut filter = network.packet_filter();
    filter.drop_matching(machine, &format!("numgen random mod 100 < {LOSS_PERCENT}"))?;
    let progress = testbed.wait_for_clients(&[machine]).await;
    testbed.keep_fault_active().await;
    let lost = filter.lost();
    drop(filter);
    let ended = Instant::now();
    progress?;
    let lost = lost?;
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::installed_if(lost > 0, "no packet was lost"),
        note: format!("{lost} packets were lost ({LOSS_PERCENT} %)"),
    })
}
