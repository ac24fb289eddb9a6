use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::{Instant, interval, sleep};

use crate::nemesis::ground::Disks;
use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Duration of each freeze.
const FREEZE_DURATION: Duration = Duration::from_millis(200);
/// The time from the start of one freeze to the start of the next.
const FREEZE_INTERVAL: Duration = Duration::from_millis(300);

/// Freezes the busiest leader's disk briefly many times, and then until the other nodes have taken over.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let disks = match testbed.environment.disks() {
        Ok(disks) => disks,
        Err(why) => return Ok(Injection::skipped(why)),
    };
    let folder = disks.folder(machine);
    let mut slowest = Duration::ZERO;
    let mut times = 0;
    let mut ticks = interval(FREEZE_INTERVAL);
    let started_at = Instant::now();
    while started_at.elapsed() < testbed.fault_duration() {
        ticks.tick().await;
        let frozen = disks.freeze(machine)?;
        times += 1;
        let folder = folder.clone();
        let probe = spawn_blocking(move || Disks::probe(&folder));
        sleep(FREEZE_DURATION).await;
        drop(frozen);
        slowest = slowest.max(probe.await??);
    }
    testbed.wait_for_clients(&[]).await?;

    let frozen = disks.freeze(machine)?;
    let hang = Instant::now();
    testbed.wait_for_progress_without(machine).await?;
    let takeover = hang.elapsed().as_millis();
    let readiness = testbed
        .fleet
        .probes(testbed.id(machine)?)?
        .readiness()
        .await?;
    anyhow::ensure!(!readiness.ready, "a node whose disk hangs is ready");
    drop(frozen);
    let ended = Instant::now();
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::installed_if(slowest >= FREEZE_DURATION / 2, "no write was held up"),
        note: format!(
            "frozen {times} times for {FREEZE_DURATION:?}; a probe write took {} ms; then it hung, and the \
             others took over after {takeover} ms",
            slowest.as_millis()
        ),
    })
}
