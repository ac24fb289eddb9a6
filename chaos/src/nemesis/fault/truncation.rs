use std::fs::{self, File};
use std::path::Path;

use super::damage;
use crate::nemesis::chance::SplitMix;
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Testbed;

/// Kills a node, truncates one of its data files, and restarts it.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    damage::inject(scene, cut).await
}

fn cut(file: &Path, chance: &mut SplitMix) -> anyhow::Result<(String, bool)> {
    let length = fs::metadata(file)?.len();
    let kept = chance.below(length);
    let opened = File::options().write(true).open(file)?;
    opened.set_len(kept)?;
    opened.sync_all()?;
    let what = format!("everything after byte {kept} of {length}");
    Ok((what, fs::metadata(file)?.len() < length))
}
