//! The health of an endpoint in the hub's other partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use roost_model::routing::RouteWorkerId;
use roost_model::{PartitionId, Timestamp};
use tokio::time::Instant;

use crate::ask;
use crate::leader::Leadership;
use crate::wire::routing::ReadRouteWorkers;

/// How long the responses are cached for all workers of a partition.
const CACHE_LIFETIME: Duration = Duration::from_secs(2);
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// An endpoint's health, aggregated over the partitions that responded.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PeerHealth {
    pub(super) last_success_at: Timestamp,
    pub(super) is_failing: bool,
}

pub(super) type PeerCache =
    tokio::sync::Mutex<Option<(Instant, BTreeMap<RouteWorkerId, PeerHealth>)>>;

pub(super) async fn endpoint_health(leadership: &Leadership, id: RouteWorkerId) -> PeerHealth {
    let mut cache = leadership.state.route_workers.peers.lock().await;
    cache.take_if(|(at, _)| at.elapsed() >= CACHE_LIFETIME);
    if cache.is_none() {
        let all = fetch_all(leadership).await;
        *cache = Some((Instant::now(), all));
    }
    let existing = cache.as_ref().and_then(|(_, all)| all.get(&id));
    existing.copied().unwrap_or_default()
}

async fn fetch_all(leadership: &Leadership) -> BTreeMap<RouteWorkerId, PeerHealth> {
    let context = &leadership.context;
    let count = context
        .meta_state()
        .hubs
        .get(&context.hub.id())
        .map_or(0, |hub| hub.placement.len());
    let others = (0..count as u16)
        .map(PartitionId)
        .filter(|other| *other != leadership.partition());
    let responses = join_all(
        others.map(|other| ask::leader(context, other, ReadRouteWorkers, REQUEST_TIMEOUT)),
    )
    .await;
    let mut all = BTreeMap::<_, PeerHealth>::new();
    for report in responses.into_iter().flatten().flatten() {
        let peers = all.entry(report.id).or_default();
        peers.last_success_at = peers.last_success_at.max(report.record.last_success_at);
        peers.is_failing |= report.record.failing_since.is_some();
    }
    all
}
