//! Steps shared by the faults that partition the network.

use tokio::time::Instant;

use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Drops all packets from the first node of each pair to the second. If `expects_failover`, other nodes must take over
/// the partitions led by the first of `machines`. Clients still reach all nodes.
pub(super) async fn separate(
    testbed: &mut Testbed,
    pairs: &[(u64, u64)],
    machines: Vec<u64>,
    expects_failover: bool,
) -> anyhow::Result<Injection> {
    let network = match testbed.environment.network() {
        Ok(network) => network,
        Err(why) => return Ok(Injection::skipped(why)),
    };
    let started_at = Instant::now();
    let mut packet_filter = network.packet_filter();
    let cut = pairs
        .iter()
        .try_for_each(|(from, to)| packet_filter.cut(*from, *to));
    let progress = match (cut, machines.first()) {
        (Ok(()), Some(first)) if expects_failover => {
            testbed.wait_for_progress_without(*first).await
        }
        (Ok(()), _) => testbed.wait_for_clients(&machines).await,
        (failed, _) => failed,
    };
    let after = started_at.elapsed().as_millis();
    if progress.is_ok() {
        testbed.keep_fault_active().await;
    }
    let lost = packet_filter.lost();
    drop(packet_filter);
    let ended = Instant::now();
    progress?;
    let lost = lost?;
    Ok(Injection {
        machines,
        started_at,
        ended,
        effect: Effect::installed_if(lost > 0, "no packet was lost"),
        note: format!("the others resumed after {after} ms; {lost} packets were lost"),
    })
}

/// Returns the links in both directions between `some` and the rest of `all`.
pub(super) fn links_between(some: &[u64], all: &[u64]) -> Vec<(u64, u64)> {
    let others = all.iter().filter(|machine| !some.contains(machine));
    let pairs = others.flat_map(|other| some.iter().map(|one| (*one, *other)));
    pairs
        .flat_map(|(one, other)| [(one, other), (other, one)])
        .collect()
}
