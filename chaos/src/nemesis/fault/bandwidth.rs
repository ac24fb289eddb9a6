use tokio::time::Instant;

use crate::nemesis::ground::Impairment;
use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Limits a node's outgoing bandwidth. Excess packets are queued, and dropped if they wait too long.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let network = match testbed.environment.network() {
        Ok(network) => network,
        Err(why) => return Ok(Injection::skipped(why)),
    };
    let started_at = Instant::now();
    let guard = network.impair(machine, Impairment::Throttle)?;
    let progress = testbed.wait_for_clients(&[machine]).await;
    testbed.keep_fault_active().await;
    let mechanism = guard.mechanism();
    let held_back = guard.remove();
    let ended = Instant::now();
    progress?;
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::installed_if(held_back > 0, "nothing was held back"),
        note: format!("2 Mbit/s, by {mechanism}; {held_back} packets were held back"),
    })
}
