use super::separation::separate;
use crate::nemesis::hit::Injection;
use crate::nemesis::scene::Testbed;

/// Drops the busiest leader's packets to other nodes. It still receives theirs.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let others = testbed
        .machines()
        .into_iter()
        .filter(|other| *other != machine);
    let pairs: Vec<(u64, u64)> = others.map(|other| (machine, other)).collect();
    separate(testbed, &pairs, vec![machine], true).await
}
