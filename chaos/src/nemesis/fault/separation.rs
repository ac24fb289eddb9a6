//! Steps shared by the faults that partition the network.

use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// Drops all packets from the first node of each pair to the second. If `expects_failover`, other nodes must take over
/// the partitions led by the first of `places`. Clients still reach all nodes.
pub(super) async fn separate(
    scene: &mut Testbed,
    pairs: &[(u64, u64)],
    places: Vec<u64>,
    expects_failover: bool,
) -> anyhow::Result<Hit> {
    let network = match scene.ground.network() {
        Ok(network) => network,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let started_at = Instant::now();
    let mut packet_filter = network.tear();
    let cut = pairs
        .iter()
        .try_for_each(|(from, to)| packet_filter.cut(*from, *to));
    let progress = match (cut, places.first()) {
        (Ok(()), Some(first)) if expects_failover => scene.wait_for_progress_without(*first).await,
        (Ok(()), _) => scene.wait_for_clients(&places).await,
        (failed, _) => failed,
    };
    let after = started_at.elapsed().as_millis();
    if progress.is_ok() {
        scene.hold().await;
    }
    let lost = packet_filter.lost();
    drop(packet_filter);
    let ended = Instant::now();
    progress?;
    let lost = lost?;
    Ok(Hit {
        places,
        started_at,
        ended,
        hold: Hold::seen(lost > 0, "no packet was lost"),
        note: format!("the others resumed after {after} ms; {lost} packets were lost"),
    })
}

/// Returns the links in both directions between `some` and the rest of `all`.
pub(super) fn links_between(some: &[u64], all: &[u64]) -> Vec<(u64, u64)> {
    let others = all.iter().filter(|place| !some.contains(place));
    let pairs = others.flat_map(|other| some.iter().map(|one| (*one, *other)));
    pairs
        .flat_map(|(one, other)| [(one, other), (other, one)])
        .collect()
}
