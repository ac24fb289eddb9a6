//! Delivers desired-property notifications at the edge in version order, without duplicates or gaps.
//!
//! ```text
//!  leader ── change n ──►┐                              ┌─► inbox ─► device
//!  leader ── change n+2 ─►  feed: waits for n+1 ────────┤
//!                        │     still missing after a while, no room in the inbox, another leader:
//!  leader ◄── changed since n? ── n+1, n+2 ─────────────┘
//! ```
//!
//! A notification may be lost with its leader. The edge asks the next leader about its subscribed
//! sessions, and gets their missed changes. If the leader no longer has these, it sends all
//! properties: the device then has every property, but receives no removals.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use roost_cluster::SpawnBoxed as _;
use roost_model::PartitionId;

use crate::ask;
use crate::node::session::EdgeSession;
use crate::node::twin::desired::DesiredFeed;
use crate::node::{Context, Delivery, ServeAtNode, metrics};
use crate::wire::reply::ReplyPort;
use crate::wire::session::EdgeResponse;
use crate::wire::twin::{DeliverDesired, MissedChanges, ReadMissedDesired};

/// How long to wait for a missing change before fetching it. Notifications can arrive out of order.
const REORDER_TIMEOUT: Duration = Duration::from_millis(150);
/// Backoff after a failed request, and while the device does not read its socket.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);
const FETCH_TIMEOUT: Duration = Duration::from_secs(8);
/// The maximum number of sessions per catch-up request.
const BATCH_SESSIONS: usize = 256;

impl ServeAtNode for DeliverDesired {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let Some(session) = context.session(&self.identity, self.epoch) else {
            return reply.send(EdgeResponse::NoSession);
        };
        session
            .desired
            .lock()
            .change(self.version, self.patch.into());
        deliver_ready(context, &session);
        reply.send(EdgeResponse::Accepted);
    }
}

/// Moves the changes that are next in version order into the inbox, and starts a catch-up if some are missing.
pub(crate) fn deliver_ready(context: &Arc<Context>, session: &Arc<EdgeSession>) {
    let mut feed = session.desired.lock();
    push_ready(context, &mut feed, session);
    if feed.is_behind() && !feed.is_catching_up {
        feed.is_catching_up = true;
        let task = catch_up(Arc::clone(context), Arc::clone(session));
        context.runtime.spawn_boxed(task);
    }
}

fn push_ready(context: &Context, feed: &mut DesiredFeed, session: &EdgeSession) {
    let before = feed.version();
    feed.advance(|version, patch| {
        let delivery = Delivery::Desired { version, patch };
        session.inbox.push(delivery).is_ok()
    });
    if let Some(version) = feed.version().filter(|version| Some(*version) != before) {
        context.sessions.set_desired_version(session, version);
    }
}

/// Fetches missed changes until the session is up to date or closed.
async fn catch_up(context: Arc<Context>, session: Arc<EdgeSession>) {
    let mut delay = REORDER_TIMEOUT;
    loop {
        tokio::select! {
            _ = session.closed() => return,
            () = tokio::time::sleep(delay) => {}
        }
        delay = RETRY_BACKOFF;
        let version = {
            let mut feed = session.desired.lock();
            push_ready(&context, &mut feed, &session);
            if !feed.is_behind() {
                feed.is_catching_up = false;
                return;
            }
            feed.version()
        };
        if let Some(version) = version {
            let versions = vec![(Arc::clone(&session), version)];
            fetch_missed(&context, session.partition, &versions).await;
        }
    }
}

/// Fetches missed changes from the leader for every subscribed session in `sessions`.
pub(crate) async fn catch_up_all(
    context: &Arc<Context>,
    partition: PartitionId,
    sessions: &[Arc<EdgeSession>],
) {
    let subscribed = sessions.iter().filter_map(|session| {
        let version = session.desired.lock().version()?;
        Some((Arc::clone(session), version))
    });
    let subscribed = Vec::from_iter(subscribed);
    let mut remaining = &subscribed[..];
    while !remaining.is_empty() {
        let covered = fetch_missed(
            context,
            partition,
            &remaining[..remaining.len().min(BATCH_SESSIONS)],
        )
        .await;
        if covered == 0 {
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        remaining = remaining.get(covered..).unwrap_or_default();
    }
}

/// Sends one catch-up request and returns how many sessions the response covers.
async fn fetch_missed(
    context: &Arc<Context>,
    partition: PartitionId,
    sessions: &[(Arc<EdgeSession>, u64)],
) -> usize {
    let versions = sessions
        .iter()
        .map(|(session, version)| (session.identity.clone(), session.epoch, *version));
    let request = ReadMissedDesired {
        sessions: versions.collect(),
    };
    let Ok(responses) = ask::leader(context, partition, request, FETCH_TIMEOUT).await else {
        return 0;
    };
    for ((session, _), response) in sessions.iter().zip(&responses) {
        let mut feed = session.desired.lock();
        if !response.notices.is_empty() {
            metrics::desired_caught_up(&context.hub);
        }
        feed.missed(notices_of(response), response.more);
        push_ready(context, &mut feed, session);
        let has_gap = feed.is_behind();
        drop(feed);
        if has_gap {
            deliver_ready(context, session);
        }
    }
    responses.len()
}

fn notices_of(response: &MissedChanges) -> Vec<(u64, Bytes)> {
    let notices = response.notices.iter();
    let notices = notices.map(|(version, body)| (*version, Bytes::copy_from_slice(body)));
    notices.collect()
}
