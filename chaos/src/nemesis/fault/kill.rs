use std::os::unix::process::ExitStatusExt;

use tokio::time::Instant;

use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

const SIGKILL: i32 = 9;

/// Kills the node that leads the most partitions with SIGKILL, and restarts it.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, led) = testbed.busiest().await?;
    let started_at = Instant::now();
    let status = testbed.fleet.kill(testbed.id(machine)?)?;
    let progress = testbed.wait_for_progress_without(machine).await;
    let elected = started_at.elapsed().as_millis();
    if progress.is_ok() {
        testbed.keep_fault_active().await;
    }
    let ended = Instant::now();
    testbed.start(machine)?;
    progress?;
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::installed_if(status.signal() == Some(SIGKILL), status.to_string()),
        note: format!("it led {led} partitions; the others resumed after {elected} ms"),
    })
}
