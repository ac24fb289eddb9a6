use super::separation::separate;
use crate::nemesis::hit::Hit;
use crate::nemesis::scene::Testbed;

/// Drops the busiest leader's packets to other nodes. It still receives theirs.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let others = scene.places().into_iter().filter(|other| *other != place);
    let pairs: Vec<(u64, u64)> = others.map(|other| (place, other)).collect();
    separate(scene, &pairs, vec![place], true).await
}
