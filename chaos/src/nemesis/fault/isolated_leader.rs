use super::separation::{links_between, separate};
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Testbed;

/// Isolates the busiest leader from all other nodes, in both directions.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let pairs = links_between(&[place], &scene.places());
    separate(scene, &pairs, vec![place], true).await
}
