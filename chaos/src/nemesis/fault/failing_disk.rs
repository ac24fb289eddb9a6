use std::io::Write as _;

use tokio::time::Instant;

use crate::nemesis::ground::Disks;
use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Fails all writes and fsyncs of the busiest leader and expects it to exit, then repairs its disk and restarts it.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let disks = match testbed.environment.disks() {
        Ok(disks) => disks,
        Err(why) => return Ok(Injection::skipped(why)),
    };
    let started_at = Instant::now();
    match disks.trigger(machine) {
        Ok(mut trigger) => trigger.write_all(b"1")?,
        Err(error) => {
            return Ok(Injection::skipped(format!(
                "no error can be injected: {error:#}"
            )));
        }
    }
    let progress = testbed.wait_for_progress_without(machine).await;
    let after = started_at.elapsed().as_millis();
    if progress.is_ok() {
        testbed.keep_fault_active().await;
    }
    let probe = Disks::probe(&disks.folder(machine));
    let end = testbed.wait_for_exit(machine).await;
    let ended = Instant::now();
    let disks = testbed.environment.disks().map_err(anyhow::Error::msg)?;
    disks.repair(machine)?;
    let recovery = testbed.restart_or_replace(machine).await?;
    progress?;
    let end = end?;
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::installed_if(probe.is_err(), format!("probe write: {probe:?}")),
        note: format!("the others resumed after {after} ms; {end}; {recovery}"),
    })
}
