use anyhow::Context;

use super::separation::separate;
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Testbed;

/// Cuts the link between two nodes. All others still reach both.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let places = scene.by_leaders().await?;
    let mut two = places.iter().map(|(place, _)| *place);
    let (one, other) = two
        .next()
        .zip(two.next())
        .context("the cluster has only one node")?;
    let pairs = [(one, other), (other, one)];
    separate(scene, &pairs, vec![one, other], false).await
}
