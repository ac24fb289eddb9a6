//! Steps shared by the faults that damage a node's data.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use tokio::time::Instant;

use crate::nemesis::chance::SplitMix;
use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// The subfolders of a node's data folder that hold its two databases.
const DATABASES: [&str; 2] = ["log", "state"];

/// Kills a node, applies `damage` to one data file, and restarts it. `damage` returns a description and whether the
/// file changed. The node is always replaced: at once if it detects the damage and exits, and otherwise after a while,
/// because it might still detect the damage later.
pub(super) async fn inject(
    testbed: &mut Testbed,
    damage: impl FnOnce(&Path, &mut SplitMix) -> anyhow::Result<(String, bool)>,
) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let id = testbed.id(machine)?;
    let started_at = Instant::now();
    testbed.fleet.kill(id)?;
    let progress = testbed.wait_for_progress_without(machine).await;
    let data = testbed.fleet.data(id);
    let done = pick_data_file(&data, &mut testbed.rng).and_then(|file| {
        let (what, changed) = damage(&file, &mut testbed.rng)?;
        let name = file.strip_prefix(&data).unwrap_or(&file);
        Ok((what, changed, name.display().to_string()))
    });
    let mut recovery = testbed.restart_or_replace(machine).await?;
    progress?;
    let (what, changed, name) = done?;
    if testbed.id(machine)? == id {
        recovery = format!(
            "{recovery}; {}",
            testbed.observe_then_replace(machine).await?
        );
    }
    let ended = Instant::now();
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::installed_if(changed, format!("{name} is unchanged")),
        note: format!("{what} of {name}; {recovery}"),
    })
}

/// Picks a data file of the log or state database.
fn pick_data_file(data: &Path, rng: &mut SplitMix) -> anyhow::Result<PathBuf> {
    let mut files = Vec::new();
    collect(data, &mut files)?;
    // Directory order is not deterministic.
    files.sort_unstable();
    // Pick the database first: the log is only a file or two among hundreds, but receives acknowledged writes first.
    let database = DATABASES[usize::try_from(rng.below(2))?];
    files.retain(|file| file.starts_with(data.join(database)));
    let index = usize::try_from(rng.below(files.len() as u64))?;
    files.get(index).cloned().context("the node has no data")
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, files)?;
        } else if holds_data(&path) {
            files.push(path);
        }
    }
    Ok(())
}

/// Matches tables, write-ahead logs and manifests, but not the engine's diagnostic files.
fn holds_data(path: &Path) -> bool {
    let name = path
        .file_name()
        .and_then(|name| name.to_str())
        .unwrap_or_default();
    let of_data = [".sst", ".log"].iter().any(|end| name.ends_with(end));
    let holds = fs::metadata(path).is_ok_and(|file| file.len() > 0);
    holds && (of_data || name.starts_with("MANIFEST") || name == "CURRENT")
}
