use super::separation::{links_between, separate};
use crate::nemesis::hit::Injection;
use crate::nemesis::scene::Testbed;

/// Isolates the busiest leader from all other nodes, in both directions.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let pairs = links_between(&[machine], &testbed.machines());
    separate(testbed, &pairs, vec![machine], true).await
}
