use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::wrong_clock::{Stored, wait_for_offset, wait_for_peer_offset};
use crate::nemesis::hit::{Hit, Hold};
use crate::nemesis::scene::Testbed;

/// The clock offset in seconds. It exceeds event retention and the lifetimes of tokens and messages.
const OFFSET_SECONDS: i32 = 2 * 24 * 60 * 60;
/// A duration that covers several retention checks at the interval that `Environment::place` sets.
const RETENTION_ROUND: Duration = Duration::from_secs(8);

/// When the clock is shifted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Onset {
    /// The clock jumps while its node runs.
    Running,
    /// The clock jumps while its node is down.
    Start,
}

/// Shifts the busiest leader's wall clock by two days in either direction, while it runs or across a restart, then
/// restores it. The shift must cause no disconnects, stalls or changes to stored data.
pub(super) async fn inject(scene: &mut Testbed) -> anyhow::Result<Hit> {
    let (place, _) = scene.busiest().await?;
    let ahead = match scene.chance.below(2) {
        0 => OFFSET_SECONDS,
        _ => -OFFSET_SECONDS,
    };
    let since = match scene.chance.below(2) {
        0 => Onset::Running,
        _ => Onset::Start,
    };
    if let Err(why) = scene.ground.clocks() {
        return Ok(Hit::skipped(why));
    }
    let stored = Stored::before(scene, place).await?;
    let started_at = Instant::now();
    let shifted = shift_clock(scene, place, ahead, since).await;
    let seen = wait_for_offset(scene, place, ahead).await;
    let progress = match shifted {
        Ok(()) => hold_and_check(scene, place, ahead, &stored).await,
        failed => failed,
    };
    scene.set_clock(place, 0)?;
    let ended = Instant::now();
    progress?;
    wait_for_offset(scene, place, 0).await?;
    wait_for_peer_offset(scene, place, 0).await?;
    stored.check_unchanged(scene).await?;
    let (places, how) = match since {
        // A wrong clock must not break any connection.
        Onset::Running => (Vec::new(), "while running"),
        Onset::Start => (vec![place], "when it started"),
    };
    let days = ahead / (24 * 60 * 60);
    Ok(Hit {
        places,
        started_at,
        ended,
        hold: Hold::seen(seen.is_ok(), "its Date header was correct"),
        note: format!(
            "the clock of the node in place {place} was {days:+} days off {how}; its peers reported it"
        ),
    })
}

async fn shift_clock(
    scene: &mut Testbed,
    place: u64,
    ahead: i32,
    since: Onset,
) -> anyhow::Result<()> {
    if since == Onset::Running {
        return scene.set_clock(place, ahead);
    }
    scene.fleet.kill(scene.id(place)?)?;
    let progress = scene.wait_for_progress_without(place).await;
    let set = scene.set_clock(place, ahead);
    scene.start(place)?;
    progress?;
    set?;
    // Wait until the node leads partitions again, so that any use of its own clock shows.
    scene.settled().await
}

/// Keeps the clock wrong until retention has run, then checks the stored data.
async fn hold_and_check(
    scene: &Testbed,
    place: u64,
    ahead: i32,
    stored: &Stored,
) -> anyhow::Result<()> {
    let begin = Instant::now();
    scene.wait_for_clients(&[]).await?;
    let stay = if ahead > 0 {
        scene.hold_duration().max(RETENTION_ROUND)
    } else {
        // A clock that is behind cannot make events expire, so there is no need to wait for retention.
        scene.hold_duration()
    };
    sleep_until(begin + stay).await;
    stored.check_unchanged(scene).await?;
    wait_for_peer_offset(scene, place, ahead).await
}
