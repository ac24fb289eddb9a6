use tokio::time::Instant;

use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Kills a node, erases its data, and replaces it with a new node.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, led) = testbed.busiest().await?;
    let old = testbed.id(machine)?;
    let started_at = Instant::now();
    testbed.fleet.kill(old)?;
    let progress = testbed.wait_for_progress_without(machine).await;
    let ended = Instant::now();
    let new = testbed.replace(machine).await?;
    progress?;
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::Installed,
        note: format!("it led {led} partitions; node {new} took the place of node {old}"),
    })
}
