use std::fs::{self, File};
use std::path::Path;

use super::damage;
use crate::nemesis::chance::SplitMix;
use crate::nemesis::hit::Injection;
use crate::nemesis::scene::Testbed;

/// Kills a node, truncates one of its data files, and restarts it.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    damage::inject(testbed, cut).await
}

fn cut(file: &Path, rng: &mut SplitMix) -> anyhow::Result<(String, bool)> {
    let length = fs::metadata(file)?.len();
    let kept = rng.below(length);
    let opened = File::options().write(true).open(file)?;
    opened.set_len(kept)?;
    opened.sync_all()?;
    let what = format!("everything after byte {kept} of {length}");
    Ok((what, fs::metadata(file)?.len() < length))
}
