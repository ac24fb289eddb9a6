//! Renews the sessions that use a policy token when a newer token is put for the same scope.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use roost_edge::{Credential, Refusal, Session};
use roost_model::Identity;

use super::{Connection, Done};
use crate::grants::{PolicyToken, Scope};

/// The number of renewals that start together.
const BATCH_SIZE: usize = 64;
/// Maximum wait for a batch before the next one starts. Otherwise a partition without a leader could delay renewals
/// until sessions in other partitions expire.
const BATCH_TIMEOUT: Duration = Duration::from_millis(100);
/// The shorter wait used instead of [`BATCH_TIMEOUT`] while earlier renewals are overdue, since they would delay every
/// batch.
const OVERDUE_TIMEOUT: Duration = Duration::from_millis(1);
/// Delay before renewals are retried after a transient failure.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

impl Connection {
    /// Registers a new session for renewal whenever its policy token is replaced.
    pub(super) fn register_for_renewal(&mut self, session: Arc<Session>, token: &Arc<PolicyToken>) {
        let scope = &token.scope;
        let identity = session.identity().clone();
        let newest = self.grants.policy_token(scope);
        let is_outdated = newest.is_some_and(|newest| !Arc::ptr_eq(newest, token));
        self.renewals.insert(scope, identity, session, is_outdated);
        self.renew_outdated(scope);
    }

    /// Stops renewing a device that disconnects or has put its own token.
    pub(super) fn unregister_from_renewal(&mut self, identity: &Identity) {
        if let Some(device) = self.devices.get_mut(identity)
            && let Some(token) = device.policy_token.take()
        {
            self.renewals.remove(&token.scope, identity);
        }
    }

    /// Starts a round of renewals with the scope's newest token, unless a round is already running.
    pub(super) fn renew_outdated(&mut self, scope: &Scope) {
        if let Some(token) = self.grants.policy_token(scope).cloned()
            && let Some(sessions) = self.renewals.start_round(scope)
        {
            self.start_work(async move {
                let refused = renew_all(&sessions, &token.text).await;
                if refused.iter().any(|(_, refusal)| refusal.is_transient()) {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                let scope = token.scope.clone();
                Done::Renewed { scope, refused }
            });
        }
    }

    pub(super) fn on_renewed(&mut self, scope: &Scope, refused: &[(Identity, Refusal)]) {
        let (transient, refused): (Vec<_>, Vec<_>) = refused
            .iter()
            .partition(|(_, refusal)| refusal.is_transient());
        // Retry here: the gateway's token was already accepted, so the gateway will not send it again.
        for (identity, _) in transient {
            self.renewals.retry(scope, identity);
        }
        if let Some((id, refusal)) = refused.first() {
            let peer = &self.peer;
            let sessions = refused.len();
            tracing::info!(
                hub = self.hub_label(), %peer, %id, sessions,
                "cannot renew a session with the newer token: {refusal}"
            );
        }
        self.renewals.finish_round(scope);
        self.renew_outdated(scope);
    }
}

/// Renews sessions batch by batch, and returns those that were refused.
async fn renew_all(sessions: &[Weak<Arc<Session>>], token: &str) -> Vec<(Identity, Refusal)> {
    let mut running = FuturesUnordered::new();
    let mut refused = Vec::new();
    for batch in sessions.chunks(BATCH_SIZE) {
        let timeout = if running.is_empty() {
            BATCH_TIMEOUT
        } else {
            OVERDUE_TIMEOUT
        };
        running.extend(batch.iter().map(|session| renew(session, token)));
        let finished = async {
            while let Some(refusal) = running.next().await {
                refused.extend(refusal);
            }
        };
        let _ = tokio::time::timeout(timeout, finished).await;
    }
    while let Some(refusal) = running.next().await {
        refused.extend(refusal);
    }
    refused
}

/// Renews a session that still uses the policy's token, and returns the refusal, if any.
async fn renew(session: &Weak<Arc<Session>>, token: &str) -> Option<(Identity, Refusal)> {
    let session = session.upgrade()?;
    let renewed = session.renew(Credential::Sas(token.to_owned())).await;
    renewed
        .err()
        .map(|refusal| (session.identity().clone(), refusal))
}
