use super::separation::{links_between, separate};
use crate::nemesis::hit::Injection;
use crate::nemesis::scene::Testbed;

/// Isolates the node that leads the fewest partitions.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let machines = testbed.machines_by_leader_count().await?;
    // A partition tolerates the loss of only one of its three replicas, whatever the cluster size.
    let minority = machines.iter().rev().map(|(machine, _)| *machine).take(1);
    let minority: Vec<u64> = minority.collect();
    let pairs = links_between(&minority, &testbed.machines());
    separate(testbed, &pairs, minority, true).await
}
