use tokio::time::Instant;

use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// Restarts each node gracefully, waiting for recovery in between, as in a rolling upgrade.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let places = scene.places();
    let started_at = Instant::now();
    for place in &places {
        scene.stop(*place).await?;
        scene.start(*place)?;
        scene.settled().await?;
    }
    Ok(Hit {
        note: format!("{} nodes exited gracefully", places.len()),
        places,
        started_at,
        ended: Instant::now(),
        hold: Hold::Installed,
    })
}
