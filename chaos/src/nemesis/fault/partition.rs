use anyhow::Context;

use super::separation::separate;
use crate::nemesis::hit::Injection;
use crate::nemesis::scene::Testbed;

/// Cuts the link between two nodes. All others still reach both.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let machines = testbed.machines_by_leader_count().await?;
    let mut two = machines.iter().map(|(machine, _)| *machine);
    let (one, other) = two
        .next()
        .zip(two.next())
        .context("the cluster has only one node")?;
    let pairs = [(one, other), (other, one)];
    separate(testbed, &pairs, vec![one, other], false).await
}
