use std::fs;
use std::path::Path;

use anyhow::Context;
use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;
use crate::nemesis::shell::run;

/// How many times the node is started with its outdated data, imitating a service manager's retries.
const STARTS: usize = 3;

/// Simulates a machine that is rolled back to a snapshot: copies a node's data, lets the node run for a while, and then
/// restarts it from the outdated copy. The node must refuse to start every time.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let id = scene.id(place)?;
    let data = scene.fleet.data(id);
    let copy = data.with_extension("copy");
    let started_at = Instant::now();
    scene.fleet.kill(id)?;
    let progress = scene.wait_for_progress_without(place).await;
    let copied = run(&["cp", "-a", &text(&data), &text(&copy)]);
    scene.start(place)?;
    progress?;
    copied?;
    scene.settled().await?;

    scene.fleet.kill(id)?;
    let progress = scene.wait_for_progress_without(place).await;
    let restored = fs::remove_dir_all(&data).and_then(|()| fs::rename(&copy, &data));
    let ended = Instant::now();
    restored.context("cannot restore the copy")?;
    for _ in 1..STARTS {
        scene.start(place)?;
        let reason = scene.wait_for_exit(place).await?;
        anyhow::ensure!(reason.contains("older copy"), "{reason}");
    }
    let recovery = scene.revive(place).await?;
    progress?;
    anyhow::ensure!(
        scene.id(place)? != id,
        "a node started from an older copy of its data, and served"
    );
    Ok(Hit {
        places: vec![place],
        started_at,
        ended,
        hold: Hold::Installed,
        note: recovery,
    })
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
