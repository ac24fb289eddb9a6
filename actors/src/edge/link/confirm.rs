//! Confirms an edge's sessions with the leader, and closes those that the leader has ended.
//!
//! The log checks every record against its session, so records need not wait for this. A large fleet is confirmed by
//! comparing [summaries](roost_partition::SessionSummary), and only the sessions that differ are listed. Lists are sent
//! in pages, with pauses that grow when the nodes are busy.

use std::sync::Arc;
use std::time::Duration;

use roost_model::PartitionId;
use roost_partition::{EpochSet, SessionBucket};
use tokio::time::{Instant, sleep};

use crate::ask;
use crate::edge::twin::desired::catch_up_all;
use crate::node::Context;
use crate::node::metrics::{self, InstanceGuard};
use crate::node::session::EdgeSession;
use crate::wire::error::Refused;
use crate::wire::request::Request;
use crate::wire::session::{CompareDesired, CompareSessions, ConfirmEpochs, ConfirmSessions};

const PAGE_SESSIONS: usize = 1024;
const PAGE_BLOCKS: usize = 4096;
const PAGE_TIMEOUT: Duration = Duration::from_secs(8);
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
            tracing::info!(identity = %session.identity, %reason, "closing a session that the leader has ended");
            session.close(reason);
        }
    }
    metrics::sessions_confirmed(&context.hub, sessions.len());
    Ok(())
}

/// Confirms all sessions of a partition, then fetches the changes of desired properties whose notifications may have
/// been lost with the previous leader.
pub(super) async fn confirm_all(
    context: Arc<Context>,
    partition: PartitionId,
    confirming: InstanceGuard,
) {
    let context = &context;
    let sessions = confirm_by_digest(context, partition).await;
    for page in sessions.chunks(PAGE_SESSIONS) {
        let started_at = Instant::now();
        while confirm_sessions(context, partition, page, Instant::now() + PAGE_TIMEOUT)
            .await
            .is_err()
        {
            sleep(MAX_SLEEP).await;
        }
        throttle_since(started_at).await;
    }
    drop(confirming);
    let sessions = possibly_stale_sessions(context, partition).await;
    for page in sessions.chunks(PAGE_SESSIONS) {
        let started_at = Instant::now();
        catch_up_all(context, partition, page).await;
        throttle_since(started_at).await;
    }
}

/// Confirms the sessions that the leader has too, and returns the others.
async fn confirm_by_digest(
    context: &Arc<Context>,
    partition: PartitionId,
) -> Vec<Arc<EdgeSession>> {
    let node = context.cluster.me();
    let sessions = &context.sessions;
    let compare = || CompareSessions {
        node,
        digests: sessions.with_summary(partition, |summary| summary.epoch_digests().clone()),
    };
    let differing = request_with_retries(context, partition, compare).await;
    metrics::buckets_differed(&context.hub, differing.len());
    let blocks: Vec<_> = sessions.with_summary(partition, |summary| {
        summary.epochs().blocks_in(differing).collect()
    });
    let mut unknown = EpochSet::default();
    for page in blocks.chunks(PAGE_BLOCKS) {
        let confirm = || ConfirmEpochs {
            node,
            blocks: page.to_vec(),
        };
        unknown.extend(request_with_retries(context, partition, confirm).await);
    }
    if unknown.is_empty() {
        return Vec::new();
    }
    sessions.filter_by_epoch(partition, |epoch| unknown.contains(epoch))
}

/// Returns the sessions that may have missed a change of desired properties. Sessions are grouped into buckets, and
/// each bucket's digest is compared with the leader's.
async fn possibly_stale_sessions(
    context: &Arc<Context>,
    partition: PartitionId,
) -> Vec<Arc<EdgeSession>> {
    let sessions = &context.sessions;
    let compare = || CompareDesired {
        node: context.cluster.me(),
        digests: sessions.with_summary(partition, |summary| summary.desired_digests().clone()),
    };
    let differing = request_with_retries(context, partition, compare).await;
    metrics::buckets_differed(&context.hub, differing.len());
    if differing.is_empty() {
        return Vec::new();
    }
    sessions.filter_by_epoch(partition, |epoch| {
        differing.contains(&SessionBucket::of(epoch))
    })
}

async fn request_with_retries<R: Request<Address = PartitionId>>(
    context: &Arc<Context>,
    partition: PartitionId,
    request: impl Fn() -> R,
) -> R::Answer {
    loop {
        let deadline = Instant::now() + PAGE_TIMEOUT;
        if let Ok(response) = ask::leader_once(context, partition, request(), deadline).await {
            return response;
        }
        sleep(MAX_SLEEP).await;
    }
}

async fn throttle_since(started_at: Instant) {
    sleep((SLEEP_FACTOR * started_at.elapsed()).min(MAX_SLEEP)).await;
}
