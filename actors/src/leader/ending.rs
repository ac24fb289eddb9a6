//! Ends sessions in the log, and notifies their edges.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use roost_model::{DetachReason, ErrorCode, NodeId};
use roost_partition::{Detach, Detached, EndedSession};

use super::Leadership;
use crate::ask;
use crate::node::metrics;
use crate::wire::error::Refused;
use crate::wire::session::{CloseReason, CloseSession, CloseSessions, EdgeResponse};

/// The maximum number of sessions ended per log entry. Applying a full entry takes a few milliseconds.
pub(super) const BATCH: usize = 512;
/// Revocation entries in flight at once. With only one, revocation would just keep pace with reconnecting devices.
const CONCURRENT_REVOCATIONS: usize = 4;
/// Timeout for notifying an edge that a session has ended.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Retries are needed because a session may end before its edge has learned that it was created.
const CLOSE_ATTEMPTS: u32 = 4;
const CLOSE_BACKOFF: Duration = Duration::from_millis(60);

impl Leadership {
    /// Ends at most [`BATCH`] sessions in one entry. Returns how many of them were still current.
    pub(super) async fn detach_all(
        &self,
        sessions: &[EndedSession],
        why: DetachReason,
    ) -> Result<usize, Refused> {
        if sessions.is_empty() {
            return Ok(0);
        }
        let operations = sessions.iter().map(|session| Detach {
            identity: session.identity.clone(),
            epoch: session.epoch,
            why,
        });
        let outcomes = self.propose_many(Vec::from_iter(operations)).await?;
        Ok(outcomes
            .iter()
            .filter(|outcome| matches!(outcome, Ok(Detached::Ended { .. })))
            .count())
    }

    /// Notifies edges that sessions have ended. Best effort: the log already rejects their writes, so an
    /// unreachable edge cannot use them, and must confirm its sessions when it reconnects.
    pub(super) async fn close_sessions(&self, sessions: Vec<EndedSession>, reason: CloseReason) {
        let mut by_edge: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for session in sessions
            .into_iter()
            .filter(|session| self.context.is_reachable(session.node))
        {
            by_edge.entry(session.node).or_default().push(session);
        }
        join_all(
            by_edge
                .into_iter()
                .map(|(edge, sessions)| self.close_at_edge(edge, sessions, reason)),
        )
        .await;
    }

    async fn close_at_edge(
        &self,
        edge: NodeId,
        mut sessions: Vec<EndedSession>,
        reason: CloseReason,
    ) {
        if sessions.len() > 1 {
            let names = sessions
                .iter()
                .map(|session| (session.identity.clone(), session.epoch));
            let request = CloseSessions {
                partition: self.partition(),
                sessions: names.collect(),
                reason,
            };
            let closed = ask::node(&self.context, edge, request, CLOSE_TIMEOUT).await;
            let mut closed = closed.unwrap_or_default().into_iter();
            sessions.retain(|_| closed.next() != Some(true));
        }
        join_all(
            sessions
                .into_iter()
                .map(|session| self.close_session(session, reason)),
        )
        .await;
    }

    /// Like [`Leadership::close_sessions`], for a single session.
    pub(super) async fn close_session(&self, session: EndedSession, reason: CloseReason) {
        let EndedSession {
            identity,
            epoch,
            node: edge,
            ..
        } = session;
        let request = CloseSession {
            identity,
            epoch,
            reason,
        };
        for attempt in (0..CLOSE_ATTEMPTS).take_while(|_| self.context.is_reachable(edge)) {
            if attempt > 0 {
                tokio::time::sleep(CLOSE_BACKOFF * attempt).await;
            }
            match ask::node(&self.context, edge, request.clone(), CLOSE_TIMEOUT).await {
                Ok(EdgeResponse::Accepted) => return,
                Ok(EdgeResponse::NoSession | EdgeResponse::Full) => {}
                Err(_) => {
                    let identity = &request.identity;
                    return tracing::warn!(%edge, %identity, "cannot notify an edge of a session's end");
                }
            }
        }
    }
}

/// Ends sessions in batches, one log entry per batch. Returns when their edges have closed them or are unreachable.
pub(super) async fn revoke_sessions(
    leadership: &Leadership,
    sessions: &[EndedSession],
) -> Result<(), Refused> {
    for round in sessions.chunks(CONCURRENT_REVOCATIONS * BATCH) {
        // Do not cancel the other batches on an error: a detached session must also be closed.
        let batches = round
            .chunks(BATCH)
            .map(|batch| revoke_batch(leadership, batch));
        join_all(batches)
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
    }
    Ok(())
}

async fn revoke_batch(leadership: &Leadership, batch: &[EndedSession]) -> Result<(), Refused> {
    let count = leadership.detach_all(batch, DetachReason::Revoked).await?;
    metrics::sessions_revoked(&leadership.context.hub, count);
    let identity = &batch[0].identity;
    tracing::info!(%identity, count, "closing a session: its credential was revoked");
    let reason = CloseReason::Revoked(ErrorCode::IotHubUnauthorized);
    leadership.close_sessions(batch.to_vec(), reason).await;
    Ok(())
}
