use super::separation::{around, separate};
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Scene;

/// Isolates the busiest leader from all other nodes, in both directions.
pub(super) async fn strike(scene: &mut Scene) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let pairs = around(&[place], &scene.places());
    separate(scene, &pairs, vec![place], true).await
}
