//! Protects the policy with which the two sites call each other. Sites that are cut off cannot demote each other.

use std::time::Duration;

use roost_actors::ask::site::Peer;
use roost_actors::node::site::conflict;
use roost_actors::{HubClient, HubError};
use roost_cluster::AccessCommand;
use roost_model::document::{SiteRecord, SiteRole};
use roost_model::{ErrorCode, Precondition, SymmetricKey};
use tokio::time::{Instant, sleep};

/// How long the replacement of the second key waits for the standby to copy the first.
const COPY_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Refuses a change after which the sites could no longer call each other. Makes the replacement of a key
/// conditional on the version that was checked.
pub(super) async fn check_site_policy(
    hub: &HubClient,
    change: &mut AccessCommand,
) -> Result<(), HubError> {
    let site = hub.context.hub.site();
    let has_standby = site.role == SiteRole::Primary && site.peer.is_some();
    let Some(before) = hub.policy(SiteRecord::POLICY).filter(|_| has_standby) else {
        return Ok(());
    };
    let after = match change {
        AccessCommand::PutPolicy { policy, .. } if policy.name == before.name => policy.clone(),
        AccessCommand::ReplacePolicyKey {
            name,
            slot,
            key,
            precondition,
        } if *name == before.name => {
            if matches!(precondition, Precondition::None | Precondition::Any) {
                *precondition = Precondition::Matches(before.etag());
            }
            let mut after = before.clone();
            *after.key_mut(*slot) = key.clone();
            after
        }
        AccessCommand::DeletePolicy { name, .. } if *name == before.name => {
            return Err(policy_in_use());
        }
        _ => return Ok(()),
    };
    if after.permissions != before.permissions {
        return Err(policy_in_use());
    }
    let keeps = |key: &SymmetricKey| *key == after.primary || *key == after.secondary;
    let (kept, replaced) = match (keeps(&before.primary), keeps(&before.secondary)) {
        (true, true) => return Ok(()),
        (true, false) => (&before.primary, &before.secondary),
        (false, true) => (&before.secondary, &before.primary),
        (false, false) => return Err(policy_in_use()),
    };
    // A leaked key must stay revocable, so a standby that cannot be asked is no obstacle.
    match Peer::of(&hub.context, &site) {
        Ok(peer) => await_key_at_standby(peer, kept, replaced).await,
        Err(_) => Ok(()),
    }
}

/// Waits until the standby no longer depends on the key that is about to be replaced.
async fn await_key_at_standby(
    peer: Peer<'_>,
    kept: &SymmetricKey,
    replaced: &SymmetricKey,
) -> Result<(), HubError> {
    let deadline = Instant::now() + COPY_TIMEOUT;
    while peer.rejects_key(kept).await && !peer.rejects_key(replaced).await {
        if Instant::now() >= deadline {
            return Err(conflict(
                "the standby has not copied the policy's other key yet: wait until `roost standby status` shows \
                 that it has caught up",
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn policy_in_use() -> HubError {
    HubError::new(
        ErrorCode::InvalidOperation,
        "the hub's two sites call each other with this policy: keep its permissions, regenerate its keys one at a \
         time, or delete it with `roost standby remove`",
    )
}
