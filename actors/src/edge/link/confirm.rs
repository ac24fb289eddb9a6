//! Names an edge's sessions to a leader, and closes those that have ended there.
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

const PAGE: usize = 1024;
const PAGE_DEADLINE: Duration = Duration::from_secs(8);
/// After each page the pass rests so many times as long as that took, up to [`LONGEST_REST`].
const REST: u32 = 3;
const LONGEST_REST: Duration = Duration::from_millis(100);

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

/// Confirms all sessions of a partition, and then fetches the changes of desired properties whose notifications may have
/// been lost with the previous leader.
pub(super) async fn confirm_all(context: Arc<Context>, partition: PartitionId, confirming: Member) {
    let sessions = context.sessions.of(partition);
    for page in sessions.chunks(PAGE) {
        let begun = Instant::now();
        while confirm_sessions(&context, partition, page, Instant::now() + PAGE_DEADLINE)
            .await
            .is_err()
        {
            sleep(LONGEST_REST).await;
        }
        rest_since(begun).await;
    }
    drop(confirming);
    for page in sessions.chunks(PAGE) {
        let begun = Instant::now();
        catch_up_all(&context, partition, page).await;
        rest_since(begun).await;
    }
}

async fn rest_since(begun: Instant) {
    sleep((REST * begun.elapsed()).min(LONGEST_REST)).await;
}
