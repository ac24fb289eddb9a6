use std::fs;
use std::path::Path;

use anyhow::Context;
use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;
use crate::nemesis::shell::run;

/// How often a node is started on the copy, as a service manager would retry.
const STARTS: usize = 3;

/// A node is killed and its data is copied; it runs for a while, is killed again, and then starts on the
/// copy: a machine that was rolled back. It must refuse, however often it is started.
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
