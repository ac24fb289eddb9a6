use std::fs;

use rustix::process::{Pid, Signal};
use tokio::time::Instant;

use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Pauses the busiest leader with SIGSTOP, leaving its connections open, then resumes it.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, led) = testbed.busiest().await?;
    let id = testbed.id(machine)?;
    let process = testbed.fleet.pid(id)?;
    let started_at = Instant::now();
    testbed.fleet.signal(id, Signal::STOP)?;
    let progress = testbed.wait_for_progress_without(machine).await;
    let elected = started_at.elapsed().as_millis();
    if progress.is_ok() {
        testbed.keep_fault_active().await;
    }
    let state = state(process);
    let ended = Instant::now();
    testbed.fleet.signal(id, Signal::CONT)?;
    progress?;
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::installed_if(state == Some('T'), format!("its state was {state:?}")),
        note: format!("it led {led} partitions; the others resumed after {elected} ms"),
    })
}

/// Returns the state letter of a process from `/proc`, which is `T` for a stopped process.
fn state(process: Pid) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.as_raw_pid())).ok()?;
    // Search from the end, because the process name in parentheses may contain any character.
    stat.rsplit_once(") ")?.1.chars().next()
}
