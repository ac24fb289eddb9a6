//! Extends a purge to the commands that found the device's queue full, and therefore wait only in the event log.

use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::{Identity, Level, Timestamp};

use crate::entry::StoredEntry;
use crate::kept::StoredSession;

/// Records that a device's queue has been purged, if the device has a session.
///
/// # Errors
/// 503001 without a leader.
pub async fn record_purge(client: &HubClient, target: &Identity) -> Result<(), Refusal> {
    if client.level() >= Level::V0_8 && StoredSession::read(client, target).await?.is_some() {
        purge_entry(client, target).record_now().await?;
    }
    Ok(())
}

/// Returns the time of the latest recorded purge.
pub(crate) async fn last_purge(
    client: &HubClient,
    target: &Identity,
) -> Result<Option<Timestamp>, Refusal> {
    purge_entry(client, target).read().await
}

fn purge_entry(client: &HubClient, target: &Identity) -> StoredEntry {
    StoredEntry::among_sessions(client, &target.device, b"\0purged")
}
