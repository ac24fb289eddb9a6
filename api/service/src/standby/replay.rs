//! Checks that the standby replays what the primary has acknowledged.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_actors::node::site::site_error;
use roost_actors::{HubClient, HubError};
use roost_cluster::MAX_STANDBY_LAG;
use roost_model::document::SiteRecord;
use roost_model::{PartitionId, Timestamp, duration};
use roost_partition::SiteMode;
use tokio::time::{Instant, sleep};

/// How long a status waits for the standby to catch up.
pub(super) const CATCH_UP_WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The state of a standby's partitions.
pub(super) struct Replay {
    pub(super) modes: Vec<SiteMode>,
    /// The last errors of the partitions that have not caught up.
    pub(super) failures: BTreeMap<PartitionId, String>,
    pub(super) has_caught_up: bool,
}

pub(super) async fn read_replay(client: &HubClient) -> Result<Replay, HubError> {
    let hub = &client.context.hub;
    let failures = hub.refresh_replay_progress().await;
    Ok(Replay {
        modes: hub.site_modes().await.map_err(site_error)?,
        failures,
        has_caught_up: false,
    })
}

/// Waits until this standby has every write that was acknowledged before the primary's time `goal`, which has passed.
pub(super) async fn await_replay(
    client: &HubClient,
    site: &SiteRecord,
    goal: Timestamp,
    wait: Duration,
) -> Result<Replay, HubError> {
    let hub = &client.context.hub;
    let started_at = Instant::now();
    let mut replay = read_replay(client).await?;
    // A former primary's replicated time starts at its own clock, which may be ahead. So the time must also advance.
    let times = replay.modes.iter().filter_map(SiteMode::replicated_at);
    let goal = times.fold(goal, Timestamp::max);
    loop {
        replay.has_caught_up = true;
        for (partition, mode) in (0..).map(PartitionId).zip(&replay.modes) {
            let has_passed = is_following(mode) && mode.replicated_at() > Some(goal);
            if has_passed || hub.has_replayed_until(partition, started_at) {
                replay.failures.remove(&partition);
            } else {
                replay.has_caught_up = false;
            }
        }
        let has_ended = replay.is_sealed(site)
            || replay.modes.iter().any(is_stopped)
            || hub.site_role() != site.role;
        if replay.has_caught_up || has_ended || started_at.elapsed() >= wait {
            return Ok(replay);
        }
        sleep(POLL_INTERVAL).await;
        replay = read_replay(client).await?;
    }
}

impl Replay {
    /// Returns whether a partition has reached the end of a primary's log, which proves that it has handed over.
    pub(super) fn is_sealed(&self, site: &SiteRecord) -> bool {
        self.modes.iter().any(|mode| {
            matches!(mode, SiteMode::Following { epoch, is_sealed: true, .. } if *epoch == site.epoch)
        })
    }

    /// Describes the first failure. Partitions usually fail for the same cause.
    pub(super) fn failure(&self) -> Option<String> {
        let (partition, reason) = self.failures.first_key_value()?;
        let others = match self.failures.len() - 1 {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Some(format!(
            "the standby cannot replay partition {partition}{others}: {reason}"
        ))
    }

    /// Adds why the partitions are not ready for a planned failover.
    pub(super) fn add_obstacles(&self, lag: Option<Duration>, obstacles: &mut Vec<String>) {
        // An obstacle between the sites is usually why replay fails.
        if obstacles.is_empty() {
            obstacles.extend(self.failure());
        }
        for (partition, mode) in self.modes.iter().enumerate() {
            if is_stopped(mode) {
                obstacles.push(format!(
                    "partition {partition} was rescued and cannot follow: run `roost standby remove` at the primary, \
                     and then `roost standby create --discard`"
                ));
            } else if !is_following(mode) && obstacles.is_empty() {
                obstacles.push("this site has not begun to follow the primary yet".to_owned());
            }
        }
        if let Some(lag) = lag.filter(|lag| *lag > MAX_STANDBY_LAG) {
            obstacles.push(format!(
                "the standby is {} behind, and may be at most {}",
                duration::to_text(Duration::from_secs(lag.as_secs())),
                duration::to_text(MAX_STANDBY_LAG)
            ));
        }
    }
}

/// Describes a standby that has not caught up, for an unknown cause.
pub(super) fn not_caught_up(wait: Duration) -> String {
    format!(
        "the standby has not replayed the latest writes within {}: unless it is busy, its status or log has the cause",
        duration::to_text(wait)
    )
}

fn is_following(mode: &SiteMode) -> bool {
    matches!(mode, SiteMode::Following { applied, .. } if applied.is_some())
}

fn is_stopped(mode: &SiteMode) -> bool {
    matches!(mode, SiteMode::Stopped { .. })
}
