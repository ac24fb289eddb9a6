//! Waits until a new standby follows its primary.

use std::time::Duration;

use anyhow::bail;
use roost_admin::standby::StandbyStatus;
use roost_model::{HubName, Timestamp};
use tokio::time::{Instant, sleep};

use crate::service::ServiceClient;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long the other nodes may take to receive their replicas, and the standby to replay the log since the base.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(600);
/// How long the primary may fail to answer the standby.
const PEER_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the status once every partition has replayed the log up to `copied_at`, the end of the copy.
pub(super) async fn until_following(
    client: &ServiceClient,
    name: &HubName,
    copied_at: Timestamp,
) -> anyhow::Result<StandbyStatus> {
    const NOT_FOLLOWING: &str = "the standby has its copy, but does not follow yet";
    let started = Instant::now();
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
        if started.elapsed() >= FOLLOW_TIMEOUT {
            bail!("{NOT_FOLLOWING}: {reason}. `roost standby status {name}` shows its progress");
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
    fn a_standby_follows_once_it_has_more_than_its_copy() {
        let copied_at = Timestamp::from_secs(1_800_000_000);
        let later = copied_at.saturating_add(Duration::from_millis(1));
        for (replicated, expected) in [(None, false), (Some(copied_at), false), (Some(later), true)]
        {
            let mut status = StandbyStatus::default();
            status.replicated_time = replicated.map(Timestamp::to_iso);
            assert_eq!(has_passed(&status, copied_at), expected);
        }
    }
}
