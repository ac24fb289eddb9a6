//! Detaching a session whose connection has ended.

use std::sync::Arc;
use std::time::Duration;

use roost_cluster::SpawnBoxed as _;
use roost_model::{Identity, PartitionId, shorten};
use roost_partition::DetachReason;
use roost_partition::operation::RecordCloseCause;

use crate::ask;
use crate::edge::DeviceClient;
use crate::node::Context;
use crate::node::session::EdgeSession;
use crate::node::throttle::Demand;
use crate::wire::error::HubError;
use crate::wire::session::{CloseReason, DetachSession};

const DETACH_TIMEOUT: Duration = Duration::from_secs(5);
/// Backoff between attempts while there is no leader.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// How long a disconnected device's last events may take to be stored: longer than a failover.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum length of a stored close reason.
const MAX_CAUSE_BYTES: usize = 512;

impl DeviceClient {
    /// Stores why a session was closed in the history of `owner`, in the background. The cause is discarded if there is
    /// no leader, or if hundreds of sessions close in a second.
    pub fn record_close_cause(&self, session: &EdgeSession, owner: Identity, cause: &str) {
        if !self.context.hub.site_role().is_primary() || !self.context.admission.admit_close_cause()
        {
            return;
        }
        let request = RecordCloseCause {
            identity: owner,
            epoch: session.epoch,
            cause: shorten(cause, MAX_CAUSE_BYTES).to_owned(),
        };
        let partition = session.partition;
        let context = Arc::clone(&self.context);
        self.context.spawn(async move {
            let _permit = context.cleanup_permit(partition).await;
            let stored = Box::pin(ask::leader(&context, partition, request, DETACH_TIMEOUT));
            if let Err(error) = stored.await {
                tracing::debug!(%error, "cannot store a connection's close reason");
            }
        });
    }

    /// Ends a session because its connection has ended. If `lost` is set, the will is published. The session's queued
    /// events are stored first.
    pub async fn detach(&self, session: &EdgeSession, lost: bool) {
        self.context.sessions.remove(session);
        session.inbox.clear();
        // The log refuses a session's events after its detach.
        let answered = async {
            tokio::select! {
                () = session.wait_until_flushed() => {}
                _ = session.closed() => {}
            }
        };
        if tokio::time::timeout(FLUSH_TIMEOUT, answered).await.is_err() {
            let identity = &session.identity;
            tracing::warn!(%identity, "timed out storing a disconnected device's last events");
        }
        let is_closed = session.close_reason().is_some();
        // Only a clean detach discards the will.
        let lost = lost && (!session.has_will || is_closed || self.admits_will(&session.identity));
        if session.has_will && (lost || is_closed) {
            self.context.charge(&Demand::will(&session.identity));
        }
        let why = match session.close_reason() {
            // Only the edge tracks credential expiry, so it must notify the leader.
            Some(CloseReason::TokenExpired | CloseReason::CertificateExpired) => {
                DetachReason::Expired
            }
            Some(_) => return, // the hub has already closed the session
            None if lost => DetachReason::Lost,
            None => DetachReason::Clean,
        };
        session.close(CloseReason::Shutdown);
        if !self.context.hub.site_role().is_primary() {
            // The next primary ends all sessions, and publishes no wills.
            return;
        }
        let request = DetachSession {
            identity: session.identity.clone(),
            epoch: session.epoch,
            why,
        };
        let identity = session.identity.clone();
        let partition = session.partition;
        match send_detach(&self.context, partition, request.clone()).await {
            Ok(()) => {}
            Err(error) if error.is_transient() => {
                tracing::info!(%identity, %error, "cannot detach a session; retrying");
                let context = Arc::clone(&self.context);
                self.context
                    .runtime
                    .spawn_boxed(async move { retry_detach(&context, partition, request).await });
            }
            Err(error) => tracing::info!(%identity, %error, "cannot detach a session"),
        }
    }
}

async fn send_detach(
    context: &Arc<Context>,
    partition: PartitionId,
    request: DetachSession,
) -> Result<(), HubError> {
    let _permit = context.cleanup_permit(partition).await;
    ask::leader(context, partition, request, DETACH_TIMEOUT).await
}

/// Retries until a leader answers, because only this node knows how the session ended. The request
/// is idempotent. After a failover, the other site has ended the session.
async fn retry_detach(context: &Arc<Context>, partition: PartitionId, request: DetachSession) {
    while context.hub.site_role().is_primary() {
        tokio::time::sleep(RETRY_BACKOFF).await;
        match send_detach(context, partition, request.clone()).await {
            Err(error) if error.is_transient() => {}
            _ => return,
        }
    }
}
