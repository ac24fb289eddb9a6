use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::wrong_clock::{Stored, is_off_by, others_tell};
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Scene;

/// The clock offset in seconds. It exceeds event retention and the lifetimes of tokens and messages.
const WRONG: i32 = 2 * 24 * 60 * 60;
/// Covers several retention checks at the interval that `Ground::place` sets.
const RETENTION_ROUND: Duration = Duration::from_secs(8);

/// How a clock comes to be wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Since {
    /// It jumps while its node runs.
    Running,
    /// Its node was down meanwhile, and starts with it.
    Start,
}

/// Shifts the busiest leader's wall clock by two days in either direction, while it runs or across a restart, then
/// restores it. The shift must cause no disconnects, stalls or changes to stored data.
pub(super) async fn strike(scene: &mut Scene) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let ahead = match scene.chance.below(2) {
        0 => WRONG,
        _ => -WRONG,
    };
    let since = match scene.chance.below(2) {
        0 => Since::Running,
        _ => Since::Start,
    };
    if let Err(why) = scene.ground.clocks() {
        return Ok(Hit::skipped(why));
    }
    let stored = Stored::before(scene, place).await?;
    let begun = Instant::now();
    let came = comes(scene, place, ahead, since).await;
    let seen = is_off_by(scene, place, ahead).await;
    let went = match came {
        Ok(()) => stands(scene, place, ahead, &stored).await,
        failed => failed,
    };
    scene.set_clock(place, 0)?;
    let ended = Instant::now();
    went?;
    is_off_by(scene, place, 0).await?;
    others_tell(scene, place, 0).await?;
    stored.is_untouched(scene).await?;
    let (places, how) = match since {
        // A wrong clock is no excuse for a connection that breaks.
        Since::Running => (Vec::new(), "from one moment to the next"),
        Since::Start => (vec![place], "when it started"),
    };
    let days = ahead / (24 * 60 * 60);
    Ok(Hit {
        places,
        begun,
        ended,
        hold: Hold::seen(seen.is_ok(), "the time in its answers was right"),
        note: format!(
            "the clock of the node in place {place} was {days:+} days off {how}; the others told so"
        ),
    })
}

async fn comes(scene: &mut Scene, place: u64, ahead: i32, since: Since) -> anyhow::Result<()> {
    if since == Since::Running {
        return scene.set_clock(place, ahead);
    }
    scene.fleet.kill(scene.id(place)?)?;
    let went = scene.goes_on_without(place).await;
    let set = scene.set_clock(place, ahead);
    scene.start(place)?;
    went?;
    set?;
    // Wait until the node leads partitions again, so that any use of its own clock shows.
    scene.settled().await
}

/// Keeps the clock wrong until retention has run, then checks the stored data.
async fn stands(scene: &Scene, place: u64, ahead: i32, stored: &Stored) -> anyhow::Result<()> {
    let begin = Instant::now();
    scene.gets_on(&[]).await?;
    let stay = if ahead > 0 {
        scene.holds_for().max(RETENTION_ROUND)
    } else {
        // Nothing is too old for a clock that is behind.
        scene.holds_for()
    };
    sleep_until(begin + stay).await;
    stored.is_untouched(scene).await?;
    others_tell(scene, place, ahead).await
}
