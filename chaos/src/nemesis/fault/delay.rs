use tokio::time::Instant;

use crate::harness::{Patience, until};
use crate::nemesis::ground::Impairment;
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// The latency that proves that the delay took effect.
const MIN_LATENCY_MILLIS: u128 = 40;
/// Timeout for any response from a node.
const RESPONSE_TIMEOUT: Patience = Patience::seconds(20);

/// Adds delay and jitter to a node's outgoing packets.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let network = match scene.ground.network() {
        Ok(network) => network,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let started_at = Instant::now();
    let guard = network.burden(place, Impairment::Delay)?;
    let progress = scene.wait_for_clients(&[place]).await;
    scene.hold().await;
    let took = probe_latency(scene, place).await;
    let by = guard.by();
    drop(guard);
    let ended = Instant::now();
    progress?;
    let took = took?;
    Ok(Hit {
        places: vec![place],
        started_at,
        ended,
        hold: Hold::seen(
            took >= MIN_LATENCY_MILLIS,
            format!("a response came after {took} ms"),
        ),
        note: format!("60 ± 20 ms, by {by}; a response took {took} ms"),
    })
}

/// Returns the latency of a readiness probe in milliseconds, retrying on failure.
async fn probe_latency(scene: &Testbed, place: u64) -> anyhow::Result<u128> {
    let probes = scene.fleet.probes(scene.id(place)?)?;
    until("a response", RESPONSE_TIMEOUT, async || {
        let sent_at = Instant::now();
        let reported = probes.readiness().await;
        reported
            .map(|_| sent_at.elapsed().as_millis())
            .map_err(|error| format!("{error:#}"))
    })
    .await
}
