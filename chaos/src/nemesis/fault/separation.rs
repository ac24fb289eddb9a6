//! Steps shared by the faults that partition the network.

use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Scene;

/// Drops all packets from the first node of each pair to the second. If `led`, other nodes must take over the
/// partitions led by the first of `places`. Clients still reach all nodes.
pub(super) async fn separate(
    scene: &mut Scene,
    pairs: &[(u64, u64)],
    places: Vec<u64>,
    led: bool,
) -> anyhow::Result<Hit> {
    let network = match scene.ground.network() {
        Ok(network) => network,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let begun = Instant::now();
    let mut torn = network.tear();
    let cut = pairs.iter().try_for_each(|(from, to)| torn.cut(*from, *to));
    let went = match (cut, places.first()) {
        (Ok(()), Some(first)) if led => scene.goes_on_without(*first).await,
        (Ok(()), _) => scene.gets_on(&places).await,
        (failed, _) => failed,
    };
    let after = begun.elapsed().as_millis();
    if went.is_ok() {
        scene.hold().await;
    }
    let lost = torn.lost();
    drop(torn);
    let ended = Instant::now();
    went?;
    let lost = lost?;
    Ok(Hit {
        places,
        begun,
        ended,
        hold: Hold::seen(lost > 0, "no packet was lost"),
        note: format!("the others got on after {after} ms; {lost} packets were lost"),
    })
}

/// Returns the links in both directions between `some` and the rest of `all`.
pub(super) fn around(some: &[u64], all: &[u64]) -> Vec<(u64, u64)> {
    let others = all.iter().filter(|place| !some.contains(place));
    let pairs = others.flat_map(|other| some.iter().map(|one| (*one, *other)));
    pairs
        .flat_map(|(one, other)| [(one, other), (other, one)])
        .collect()
}
