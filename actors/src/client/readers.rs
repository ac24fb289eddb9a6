//! Reader leases: the cluster-wide right to read a partition for a consumer group.
//!
//! ```text
//!  edge E                               leader L                            edge F
//!  table of E's readers ─ acquire ───►  registry of leases
//!                       ◄─ granted ───     │ another reader loses its lease
//!                                          └─────────────── evict ────────► its link is detached
//!         ── renew all of E's ───────►  (periodically, and when a new leader asks)
//! ```
//!
//! A reader with an owner level is exclusive within its group. It evicts readers with a lower, equal or no level, and
//! blocks new ones with a lower or no level. A limited number of readers without a level may read concurrently. Source:
//! `owner_level` of `EventHubConsumerClient` in the Azure SDK for Python.
//!
//! The leader keeps leases in memory only, and recovers them from the edges (the nodes that readers connect to). Each
//! edge renews its leases when a term begins, when a link comes back, and every few seconds. Between two owners of a
//! partition the higher level wins, then the later lease. Reading needs no leader, so readers go on while there is
//! none.

pub(crate) mod renewal;

use std::sync::Arc;
use std::time::Duration;

use roost_model::{ErrorCode, PartitionId};
use tokio::time::sleep;

use super::HubClient;
use crate::ask;
use crate::node::Context;
use crate::node::readers::LocalReader;
use crate::wire::error::HubError;
use crate::wire::readers::{AcquireLease, LeaseStamp};

/// Timeout for finding a leader.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(8);
/// Delay before the single retry of a denied lease. The release of another lease may be in flight.
const DENIAL_BACKOFF: Duration = Duration::from_millis(150);

/// A reader's lease on a partition; released when dropped.
#[derive(Debug)]
pub struct ReaderLease {
    context: Arc<Context>,
    partition: PartitionId,
    slot: Arc<LocalReader>,
}

impl HubClient {
    /// Acquires a lease to read a partition, and evicts other readers as the owner level requires.
    /// `name` identifies the holder to operators and other readers.
    ///
    /// # Errors
    /// 400027 if a reader with a higher level holds the partition, 403002 at `limits.max_readers_per_group`, 503001 if
    /// the partition has no leader for too long, 503003 if there is no such partition.
    pub async fn acquire_lease(
        &self,
        partition: PartitionId,
        group: &str,
        level: Option<i64>,
        name: &str,
    ) -> Result<ReaderLease, HubError> {
        self.check_partition(partition)?;
        let context = &self.context;
        let slot = LocalReader::new(group, level, name);
        let lease = ReaderLease {
            context: Arc::clone(context),
            partition,
            slot: context.readers.insert(partition, slot)?,
        };
        let granted = match lease.acquire().await {
            Err(denied) if is_denial(&denied) => {
                sleep(DENIAL_BACKOFF).await;
                lease.acquire().await?
            }
            other => other?,
        };
        lease.slot.granted(granted);
        Ok(lease)
    }
}

fn is_denial(error: &HubError) -> bool {
    let code = error.code();
    code == ErrorCode::ConnectionForcefullyClosedOnNewConnection
        || code == ErrorCode::IotHubQuotaExceeded
}

impl ReaderLease {
    /// Resolves with the reason when the reader is evicted: 400027 when another one took the
    /// partition over, 403002 when there are too many, 401001 when the hub is deleted. Resolves
    /// with `None` once the lease is dropped; the future does not keep it alive.
    pub fn evicted(&self) -> impl Future<Output = Option<HubError>> + Send + use<> {
        let evicted = self.slot.evicted();
        let hub = self.context.hub.clone();
        async move {
            tokio::select! {
                biased;
                reason = evicted => reason,
                () = hub.deleted() => Some(HubError::deleted()),
            }
        }
    }

    async fn acquire(&self) -> Result<LeaseStamp, HubError> {
        let request = AcquireLease {
            node: self.context.cluster.me(),
            claim: self.slot.claim(),
        };

        ask::leader(&self.context, self.partition, request, ACQUIRE_TIMEOUT).await
    }
}

impl Drop for ReaderLease {
    fn drop(&mut self) {
        self.context.readers.remove(self.partition, &self.slot);
    }
}
