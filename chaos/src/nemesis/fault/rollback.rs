use std::fs;
use std::path::Path;

use anyhow::Context;
use tokio::time::Instant;

use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;
use crate::nemesis::shell::run;

/// How many times the node is started with its outdated data, imitating a service manager's retries.
const STARTS: usize = 3;

/// Simulates a machine that is rolled back to a snapshot: copies a node's data, lets the node run for a while, and then
/// restarts it from the outdated copy. The node must refuse to start every time.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let id = testbed.id(machine)?;
    let data = testbed.fleet.data(id);
    let copy = data.with_extension("copy");
    let started_at = Instant::now();
    testbed.fleet.kill(id)?;
    let progress = testbed.wait_for_progress_without(machine).await;
    let copied = run(&["cp", "-a", &text(&data), &text(&copy)]);
    testbed.start(machine)?;
    progress?;
    copied?;
    testbed.wait_until_settled().await?;

    testbed.fleet.kill(id)?;
    let progress = testbed.wait_for_progress_without(machine).await;
    let restored = fs::remove_dir_all(&data).and_then(|()| fs::rename(&copy, &data));
    let ended = Instant::now();
    restored.context("cannot restore the copy")?;
    for _ in 1..STARTS {
        testbed.start(machine)?;
        let reason = testbed.wait_for_exit(machine).await?;
        anyhow::ensure!(reason.contains("older copy"), "{reason}");
    }
    let recovery = testbed.restart_or_replace(machine).await?;
    progress?;
    anyhow::ensure!(
        testbed.id(machine)? != id,
        "a node started from an older copy of its data, and served"
    );
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::Installed,
        note: recovery,
    })
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
