use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Scene;

/// Restarts each node gracefully, waiting for recovery in between, as in a rolling upgrade.
pub(super) async fn strike(scene: &mut Scene) -> anyhow::Result<Hit> {
    let places = scene.places();
    let begun = Instant::now();
    for place in &places {
        scene.stop(*place).await?;
        scene.start(*place)?;
        scene.settled().await?;
    }
    Ok(Hit {
        note: format!(
            "{} nodes ended by themselves when they were told to",
            places.len()
        ),
        places,
        begun,
        ended: Instant::now(),
        hold: Hold::Installed,
    })
}
