use tokio::time::Instant;

use crate::harness::{Patience, until};
use crate::nemesis::ground::Burden;
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Scene;

/// An answer that is late takes at least this many milliseconds.
const LATE: u128 = 40;
/// Timeout for any response from a node.
const ANSWER: Patience = Patience::seconds(20);

/// Adds delay and jitter to a node's outgoing packets.
pub(super) async fn strike(scene: &mut Scene) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let network = match scene.ground.network() {
        Ok(network) => network,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let begun = Instant::now();
    let burdened = network.burden(place, Burden::Late)?;
    let went = scene.gets_on(&[place]).await;
    scene.hold().await;
    let took = answers_after(scene, place).await;
    let by = burdened.by();
    drop(burdened);
    let ended = Instant::now();
    went?;
    let took = took?;
    Ok(Hit {
        places: vec![place],
        begun,
        ended,
        hold: Hold::seen(took >= LATE, format!("an answer came after {took} ms")),
        note: format!("60 ms, 20 ms more or less, by {by}; an answer took {took} ms"),
    })
}

/// Returns the latency of a readiness probe in milliseconds, retrying on failure.
async fn answers_after(scene: &Scene, place: u64) -> anyhow::Result<u128> {
    let probes = scene.fleet.probes(scene.id(place)?)?;
    until("an answer", ANSWER, async || {
        let asked = Instant::now();
        let told = probes.readiness().await;
        told.map(|_| asked.elapsed().as_millis())
            .map_err(|error| format!("{error:#}"))
    })
    .await
}
