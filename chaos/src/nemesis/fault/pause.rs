use std::fs;

use rustix::process::{Pid, Signal};
use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// Pauses the busiest leader with SIGSTOP, leaving its connections open, then resumes it.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, led) = scene.busiest().await?;
    let id = scene.id(place)?;
    let process = scene.fleet.pid(id)?;
    let started_at = Instant::now();
    scene.fleet.signal(id, Signal::STOP)?;
    let progress = scene.wait_for_progress_without(place).await;
    let elected = started_at.elapsed().as_millis();
    if progress.is_ok() {
        scene.hold().await;
    }
    let state = state(process);
    let ended = Instant::now();
    scene.fleet.signal(id, Signal::CONT)?;
    progress?;
    Ok(Hit {
        places: vec![place],
        started_at,
        ended,
        hold: Hold::seen(state == Some('T'), format!("its state was {state:?}")),
        note: format!("it led {led} partitions; the others resumed after {elected} ms"),
    })
}

/// Returns the state letter of a process from `/proc`, which is `T` for a stopped process.
fn state(process: Pid) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.as_raw_pid())).ok()?;
    // Search from the end, because the process name in parentheses may contain any character.
    stat.rsplit_once(") ")?.1.chars().next()
}
