//! Confirms an edge's sessions with the leader, and closes those that the leader has ended.
//!
//! The log checks every record against its session, so records need not wait for this. A large fleet is confirmed in
//! pages, with pauses that grow when the nodes are busy.

use std::sync::Arc;
use std::time::Duration;

use roost_model::PartitionId;
use tokio::time::{Instant, sleep};

use crate::ask;
use crate::edge::twin::desired::catch_up_all;
use crate::node::Context;
use crate::node::metrics::{self, Member};
use crate::node::session::EdgeSession;
use crate::wire::error::Refused;
use crate::wire::session::ConfirmSessions;

const PAGE_SESSIONS: usize = 1024;
const PAGE_DEADLINE: Duration = Duration::from_secs(8);
/// After each page, sleep this multiple of the time that it took, up to [`MAX_SLEEP`].
const SLEEP_FACTOR: u32 = 3;
const MAX_SLEEP: Duration = Duration::from_millis(100);

pub(super) async fn confirm_sessions(
    context: &Arc<Context>,
    partition: PartitionId,
    sessions: &[Arc<EdgeSession>],
    deadline: Instant,
) -> Result<(), Refused> {
    let request = ConfirmSessions {
        node: context.cluster.me(),
        incarnation: context.cluster.incarnation(),
        sessions: sessions
            .iter()
            .map(|session| (session.identity.clone(), session.epoch))
            .collect(),
    };
    let verdicts = ask::leader_once(context, partition, request, deadline).await?;
    for (session, verdict) in sessions.iter().zip(verdicts) {
        if let Some(reason) =
            verdict.filter(|_| context.session(&session.identity, session.epoch).is_some())
        {
            tracing::info!(identity = %session.identity, %reason, "a session did not survive");
            session.close(reason);
        }
    }
    metrics::sessions_confirmed(&context.hub, sessions.len());
    Ok(())
}

/// Confirms all sessions of a partition, then fetches the changes of desired properties whose notifications may have
/// been lost with the previous leader.
pub(super) async fn confirm_all(context: Arc<Context>, partition: PartitionId, confirming: Member) {
    let sessions = context.sessions.of(partition);
    for page in sessions.chunks(PAGE_SESSIONS) {
        let begun = Instant::now();
        while confirm_sessions(&context, partition, page, Instant::now() + PAGE_DEADLINE)
            .await
            .is_err()
        {
            sleep(MAX_SLEEP).await;
        }
        throttle_since(begun).await;
    }
    drop(confirming);
    for page in sessions.chunks(PAGE_SESSIONS) {
        let begun = Instant::now();
        catch_up_all(&context, partition, page).await;
        throttle_since(begun).await;
    }
}

async fn throttle_since(begun: Instant) {
    sleep((SLEEP_FACTOR * begun.elapsed()).min(MAX_SLEEP)).await;
}
