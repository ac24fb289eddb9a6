use super::separation::{links_between, separate};
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Testbed;

/// Isolates the node that leads the fewest partitions.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let places = scene.by_leaders().await?;
    // A partition tolerates the loss of only one of its three replicas, whatever the cluster size.
    let few = places.iter().rev().map(|(place, _)| *place).take(1);
    let few: Vec<u64> = few.collect();
    let pairs = links_between(&few, &scene.places());
    separate(scene, &pairs, few, true).await
}
