//! Waits until a new standby follows its primary.

use std::time::Duration;

use anyhow::bail;
use roost_admin::ClusterStatus;
use roost_admin::standby::StandbyStatus;
use roost_admin::storage::StorageStatus;
use roost_model::{HubName, Timestamp};
use tokio::time::{Instant, sleep};

use crate::service::ServiceClient;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long the standby may neither send replicas to its nodes nor replay the log.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);
/// How long the primary may fail to answer the standby.
const PEER_TIMEOUT: Duration = Duration::from_secs(20);

/// How far a new standby has come.
#[derive(Default)]
struct Positions {
    /// The received bytes of the snapshots that are under way.
    snapshot_bytes: u64,
    /// The last applied index of each partition that the responding node has.
    applied: Vec<Option<u64>>,
}

impl Positions {
    async fn read(client: &ServiceClient, name: &HubName) -> anyhow::Result<Self> {
        let response = client
            .get(&["admin", "cluster"], &[("hub", name.as_str())])
            .await?;
        let status: serde_json::Value = response.json().await?;
        let storage: StorageStatus = serde_json::from_value(status.clone()).unwrap_or_default();
        let status: ClusterStatus = serde_json::from_value(status)?;
        let copies = storage.copies.iter().filter(|copy| name.matches(&copy.hub));
        Ok(Self {
            snapshot_bytes: copies.map(|copy| copy.bytes).sum(),
            applied: Vec::from_iter(
                status
                    .partitions
                    .iter()
                    .map(|partition| partition.applied_index),
            ),
        })
    }

    /// A partition that follows applies entries even while the primary is idle, so one that does not is stuck.
    fn has_advanced(&self, before: &Self) -> bool {
        let mut pairs = self.applied.iter().zip(&before.applied);
        let replays = self.applied.iter().any(Option::is_some)
            && pairs.all(|(now, then)| now.is_none() || now > then);
        replays || self.snapshot_bytes != before.snapshot_bytes
    }
}

/// Returns the status once every partition has replayed the log up to `copied_at`, the end of the copy.
pub(super) async fn until_following(
    client: &ServiceClient,
    name: &HubName,
    copied_at: Timestamp,
) -> anyhow::Result<StandbyStatus> {
    const NOT_FOLLOWING: &str = "the standby has its copy, but does not follow yet";
    let mut sampled_at = Instant::now();
    let mut previous = Box::pin(Positions::read(client, name))
        .await
        .unwrap_or_default();
    let mut unanswered_since = None;
    loop {
        let reason = match client.standby_status(name, false).await {
            Ok(status) if has_passed(&status, copied_at) => return Ok(status),
            Ok(status) => match status.peer.and_then(|peer| peer.error) {
                Some(error) => {
                    let since = unanswered_since.get_or_insert_with(Instant::now);
                    if since.elapsed() >= PEER_TIMEOUT {
                        bail!(
                            "{NOT_FOLLOWING}: {error}. It keeps trying; `roost standby set {name}` changes the \
                             primary's addresses and CA"
                        );
                    }
                    error
                }
                None => {
                    unanswered_since = None;
                    let obstacle = status.obstacles.into_iter().next();
                    obstacle.unwrap_or_else(|| "it is still catching up".to_owned())
                }
            },
            // The node that answers may not know the hub yet.
            Err(error) if error.is_transient() || error.is_not_found() => error.to_string(),
            Err(error) => {
                let context = "the standby has its copy, but its status cannot be read";
                return Err(anyhow::Error::new(error).context(context));
            }
        };
        if sampled_at.elapsed() >= STALL_TIMEOUT {
            let current = Box::pin(Positions::read(client, name))
                .await
                .unwrap_or_default();
            let text = format!(
                "{NOT_FOLLOWING}: {reason}. `roost standby status {name}` shows its progress"
            );
            if !current.has_advanced(&previous) {
                bail!(text);
            }
            eprintln!("{text}");
            (previous, sampled_at) = (current, Instant::now());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// A standby starts with the time at which its copy began, and only the primary's log advances that.
fn has_passed(status: &StandbyStatus, copied_at: Timestamp) -> bool {
    let replicated = status.replicated_time.as_deref().map(Timestamp::parse_iso);
    matches!(replicated, Some(Ok(at)) if at > copied_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_continues_while_a_snapshot_or_every_partition_advances() {
        let at = |snapshot_bytes, first, second| Positions {
            snapshot_bytes,
            applied: vec![Some(first), Some(second), None],
        };
        let before = at(5, 1, 1);
        assert!(at(6, 1, 1).has_advanced(&before) && at(5, 2, 2).has_advanced(&before));
        assert!(!at(5, 2, 1).has_advanced(&before));
        assert!(!Positions::default().has_advanced(&Positions::default()));
    }

    #[test]
    fn a_standby_follows_once_it_has_more_than_its_copy() {
        let copied_at = Timestamp::from_secs(1_800_000_000);
        let later = copied_at.saturating_add(Duration::from_millis(1));
        for (replicated, expected) in [(None, false), (Some(copied_at), false), (Some(later), true)]
        {
            let status = StandbyStatus {
                replicated_time: replicated.map(Timestamp::to_iso),
                ..StandbyStatus::default()
            };
            assert_eq!(has_passed(&status, copied_at), expected);
        }
    }
}
