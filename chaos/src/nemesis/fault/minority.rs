use super::separation::{links_between, separate};
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Testbed;

/// Isolates the node that leads the fewest partitions.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let places = scene.by_leaders().await?;
    // A partition tolerates the loss of only one of its three replicas, whatever the cluster size.
    let minority = places.iter().rev().map(|(place, _)| *place).take(1);
    let minority: Vec<u64> = minority.collect();
    let pairs = links_between(&minority, &scene.places());
    separate(scene, &pairs, minority, true).await
}
