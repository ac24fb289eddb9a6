//! Steps shared by the faults in which a disk takes no more writes.

use std::io;
use std::time::Duration;

use tokio::time::Instant;

use crate::nemesis::ground::Disks;
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Scene;

/// How a disk dies, and how it is mended.
pub(super) struct Death {
    /// Injects the failure, or returns why this machine does not support it.
    pub(super) kill: fn(&Disks, u64) -> anyhow::Result<Option<String>>,
    /// Returns whether the failure took effect, given a probe write's result and the node's exit message.
    pub(super) seen: fn(&io::Result<Duration>, &str) -> bool,
    pub(super) mend: fn(&Disks, u64) -> anyhow::Result<()>,
}

/// Fails the busiest leader's disk and expects the node to exit, then repairs the disk and restarts the node.
pub(super) async fn strike(scene: &mut Scene, death: Death) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let disks = match scene.ground.disks() {
        Ok(disks) => disks,
        Err(why) => return Ok(Hit::skipped(why)),
    };
    let begun = Instant::now();
    if let Some(why) = (death.kill)(disks, place)? {
        return Ok(Hit::skipped(why));
    }
    let went = scene.goes_on_without(place).await;
    let after = begun.elapsed().as_millis();
    if went.is_ok() {
        scene.hold().await;
    }
    let probe = Disks::probe(&disks.folder(place));
    let end = scene.gives_up(place).await;
    let ended = Instant::now();
    (death.mend)(scene.ground.disks().map_err(anyhow::Error::msg)?, place)?;
    let back = scene.revive(place).await?;
    went?;
    let end = end?;
    Ok(Hit {
        places: vec![place],
        begun,
        ended,
        hold: Hold::seen(
            (death.seen)(&probe, &end),
            format!("a write beside the data: {probe:?}"),
        ),
        note: format!("the others got on after {after} ms; {end}; {back}"),
    })
}
