use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::wrong_clock::{Stored, wait_for_offset, wait_for_peer_offset};
use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// The clock offset in seconds. It exceeds event retention and the lifetimes of tokens and messages.
const OFFSET_SECONDS: i32 = 2 * 24 * 60 * 60;
/// A duration that covers several retention checks at the interval that `Environment::node_location` sets.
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
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let ahead = match testbed.rng.below(2) {
        0 => OFFSET_SECONDS,
        _ => -OFFSET_SECONDS,
    };
    let onset = match testbed.rng.below(2) {
        0 => Onset::Running,
        _ => Onset::Start,
    };
    if let Err(why) = testbed.environment.clocks() {
        return Ok(Injection::skipped(why));
    }
    let stored = Stored::before(testbed, machine).await?;
    let started_at = Instant::now();
    let shifted = shift_clock(testbed, machine, ahead, onset).await;
    let offset_observed = wait_for_offset(testbed, machine, ahead).await;
    let progress = match shifted {
        Ok(()) => check_during_fault(testbed, machine, ahead, &stored).await,
        failed => failed,
    };
    testbed.set_clock(machine, 0)?;
    let ended = Instant::now();
    progress?;
    wait_for_offset(testbed, machine, 0).await?;
    wait_for_peer_offset(testbed, machine, 0).await?;
    stored.check_unchanged(testbed).await?;
    let (machines, how) = match onset {
        // A wrong clock must not break any connection.
        Onset::Running => (Vec::new(), "while running"),
        Onset::Start => (vec![machine], "when it started"),
    };
    let days = ahead / (24 * 60 * 60);
    Ok(Injection {
        machines,
        started_at,
        ended,
        effect: Effect::installed_if(offset_observed.is_ok(), "its Date header was correct"),
        note: format!(
            "the clock of the node in place {machine} was {days:+} days off {how}; its peers reported it"
        ),
    })
}

async fn shift_clock(
    testbed: &mut Testbed,
    machine: u64,
    ahead: i32,
    onset: Onset,
) -> anyhow::Result<()> {
    if onset == Onset::Running {
        return testbed.set_clock(machine, ahead);
    }
    testbed.fleet.kill(testbed.id(machine)?)?;
    let progress = testbed.wait_for_progress_without(machine).await;
    let set = testbed.set_clock(machine, ahead);
    testbed.start(machine)?;
    progress?;
    set?;
    // Wait until the node leads partitions again, so that any use of its own clock shows.
    testbed.wait_until_settled().await
}

/// Keeps the clock wrong until retention has run, then checks the stored data.
async fn check_during_fault(
    testbed: &Testbed,
    machine: u64,
    ahead: i32,
    stored: &Stored,
) -> anyhow::Result<()> {
    let begin = Instant::now();
    testbed.wait_for_clients(&[]).await?;
    let stay = if ahead > 0 {
        testbed.fault_duration().max(RETENTION_ROUND)
    } else {
        // A clock that is behind cannot make events expire, so there is no need to wait for retention.
        testbed.fault_duration()
    };
    sleep_until(begin + stay).await;
    stored.check_unchanged(testbed).await?;
    wait_for_peer_offset(testbed, machine, ahead).await
}
