use std::fs;
use std::path::Path;

use super::damage;
use crate::nemesis::chance::SplitMix;
use crate::nemesis::hit::Injection;
use crate::nemesis::scene::Testbed;

/// Kills a node, flips one bit of its data, and restarts it.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    damage::inject(testbed, flip).await
}

fn flip(file: &Path, rng: &mut SplitMix) -> anyhow::Result<(String, bool)> {
    let mut bytes = fs::read(file)?;
    let before = bytes.clone();
    let at = usize::try_from(rng.below(bytes.len() as u64))?;
    let bit = rng.below(8);
    if let Some(byte) = bytes.get_mut(at) {
        *byte ^= 1 << bit;
    }
    fs::write(file, &bytes)?;
    let what = format!("bit {bit} of byte {at} of {}", bytes.len());
    Ok((what, fs::read(file)? != before))
}
