//! Removes superseded retained rows, and expired sessions and shared subscriptions.

use std::time::Duration;

use futures::future::BoxFuture;
use roost_actors::HubClient;
use roost_edge::{Edge, Refusal};
use roost_model::kv::{Entry, Keyspace, Transaction};
use roost_model::{ErrorCode, PartitionId, Timestamp};
use tokio::time::{Instant, sleep};

use crate::entry::Pages;
use crate::shared::StoredGroup;
use crate::{kept, metrics, retained, shared};

const MIN_SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// After a sweep, sleep at least this multiple of its duration.
const IDLE_FACTOR: u32 = 50;

type RecordLosses = fn(&HubClient, Vec<Entry>) -> BoxFuture<'_, Result<(), Refusal>>;

/// A kind of entry that expires.
struct ExpiringKind {
    label: &'static str,
    keyspace: Keyspace,
    prefix: &'static [u8],
    is_expired: fn(&[u8], Timestamp) -> bool,
    /// Records the loss of the messages that waited for the removed entries.
    record_losses: RecordLosses,
}

const EXPIRING_KINDS: [ExpiringKind; 2] = [
    ExpiringKind {
        label: "session",
        keyspace: Keyspace::KeptSession,
        prefix: &[],
        is_expired: kept::is_expired,
        record_losses: record_session_losses,
    },
    ExpiringKind {
        label: "shared",
        keyspace: Keyspace::SharedSubscription,
        prefix: &[shared::GROUP_TAG],
        is_expired: shared::is_expired,
        record_losses: record_group_losses,
    },
];

/// Sweeps the hubs whose first partition this node leads. Every removal is conditional, so it is safe for two nodes to
/// sweep at once.
pub(crate) async fn run(edge: Edge) {
    let mut interval = MIN_SWEEP_INTERVAL;
    loop {
        sleep(interval).await;
        let started_at = Instant::now();
        for hub in edge.all_hubs() {
            if hub.client().leads(PartitionId(0))
                && let Err(error) = Box::pin(sweep(&hub)).await
            {
                tracing::debug!(hub = hub.hub_label(), %error, "cannot sweep the broker's rows");
            }
        }
        interval = MIN_SWEEP_INTERVAL.max(started_at.elapsed() * IDLE_FACTOR);
    }
}

async fn sweep(hub: &Edge) -> Result<(), Refusal> {
    retained::sweep(hub).await?;
    for partition in hub.client().partitions() {
        for kind in &EXPIRING_KINDS {
            sweep_entries(hub, partition, kind).await?;
        }
    }
    Box::pin(kept::sweep(hub)).await
}

async fn sweep_entries(
    hub: &Edge,
    partition: PartitionId,
    kind: &ExpiringKind,
) -> Result<(), Refusal> {
    let client = hub.client();
    let mut pages = Pages::new(client, partition, kind.keyspace, kind.prefix);
    while let Some(mut entries) = pages.next().await? {
        entries.retain(|entry| (kind.is_expired)(&entry.value, hub.now()));
        if entries.is_empty() {
            continue;
        }
        let mut removal = Transaction::default();
        for entry in &entries {
            removal = removal
                .expect(entry.key.clone(), Some(entry.etag))
                .delete(entry.key.clone());
        }
        match client.commit(partition, removal).await {
            Ok(_) => {
                metrics::swept(kind.label, entries.len());
                (kind.record_losses)(client, entries).await?;
            }
            // A client reconnected. The next sweep removes the other entries.
            Err(error) if error.code() == ErrorCode::PreconditionFailed => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn record_session_losses(
    client: &HubClient,
    removed: Vec<Entry>,
) -> BoxFuture<'_, Result<(), Refusal>> {
    Box::pin(async move {
        for (identity, stored) in kept::read_sessions(client, &removed).await? {
            kept::record_expiry(client.clone(), identity, stored).await;
        }
        Ok(())
    })
}

fn record_group_losses(
    client: &HubClient,
    removed: Vec<Entry>,
) -> BoxFuture<'_, Result<(), Refusal>> {
    Box::pin(async move {
        for entry in removed {
            let group = StoredGroup::from_bytes(&entry.value)?;
            group.record_expiry(client.clone()).await;
        }
        Ok(())
    })
}
