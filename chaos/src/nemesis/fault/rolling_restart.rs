use tokio::time::Instant;

use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Restarts each node gracefully, waiting for recovery in between, as in a rolling upgrade.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let machines = testbed.machines();
    let started_at = Instant::now();
    for machine in &machines {
        testbed.stop(*machine).await?;
        testbed.start(*machine)?;
        testbed.wait_until_settled().await?;
    }
    Ok(Injection {
        note: format!("{} nodes exited gracefully", machines.len()),
        machines,
        started_at,
        ended: Instant::now(),
        effect: Effect::Installed,
    })
}
