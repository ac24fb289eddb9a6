//! Polls the other nodes' clocks and derives the cluster time from them.

mod agreement;
mod peer;
mod reading;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use roost_admin::TimeSource;
use roost_model::{Incarnation, NodeId};

use self::peer::PeerClock;
use self::reading::Reading;
use self::warnings::ClockSkewWarnings;
pub(crate) use self::warnings::format_magnitude;
use crate::clock::Clock as _;
use crate::metrics;
use crate::net::message_kinds;
use crate::shared::Shared;
use crate::time::{ClusterClock, millis};

const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// The interval while the time is unknown; the node does not serve until then.
const INITIAL_SYNC_INTERVAL: Duration = Duration::from_millis(50);
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// Adjustments of the cluster time up to this size are not logged.
const MAX_UNLOGGED_STEP_MS: u64 = 1_000;
/// Events stop expiring by age for a while if the time is adjusted by more than this within `clock_settle`.
const LARGE_SHIFT_MS: u64 = 60_000;

/// State kept between synchronization rounds.
struct ClockSync {
    peers: BTreeMap<NodeId, PeerClock>,
    /// The clock offset against which adjustments are measured, and the uptime at which it was recorded.
    anchor: (i64, Duration),
    warnings: ClockSkewWarnings,
}

/// A peer's clock reading, with this node's uptime at the request and at the response.
struct PeerReading {
    node: NodeId,
    incarnation: Incarnation,
    reading: Reading,
    sent_at: Duration,
    received_at: Duration,
}

/// The voters' clock offsets at one moment.
struct VoterClocks {
    voters: BTreeSet<NodeId>,
    /// Each voter's wall clock minus this machine's uptime, in milliseconds.
    readings: Vec<i64>,
}

pub(crate) async fn run(shared: Arc<Shared>) {
    let clock = &shared.clock;
    let mut sync = ClockSync {
        peers: BTreeMap::new(),
        anchor: (0, Duration::ZERO),
        warnings: ClockSkewWarnings::default(),
    };
    loop {
        sync.update_time(&shared);
        sync.poll(&shared).await;
        let offsets = sync.offsets(&shared);
        sync.warnings.observe(&offsets, clock.uptime());
        metrics::clock_offsets(shared.meta_state().nodes.keys(), &offsets);
        *clock.offsets.lock() = offsets;
        measure_dates(&shared);
        let is_time_known = clock.view().source != TimeSource::None;
        tokio::time::sleep(if is_time_known {
            SYNC_INTERVAL
        } else {
            INITIAL_SYNC_INTERVAL
        })
        .await;
    }
}

/// Handles [`message_kinds::CLOCK`].
pub(crate) fn handle_clock(clock: &ClusterClock) -> Bytes {
    let uptime = clock.local.uptime();
    let agreed = clock
        .offset()
        .map(|offset| millis(uptime).saturating_add_signed(offset));
    let reading = Reading {
        uptime,
        wall: clock.local.now(),
        agreed: agreed.map(roost_model::Timestamp),
        expiry_suspended_for: clock.expiry_suspended_for(),
    };
    reading.encode()
}

// === impl ClockSync ===

impl ClockSync {
    /// Polls every reachable peer and applies each response as it arrives.
    async fn poll(&mut self, shared: &Shared) {
        let links = shared.network.links().borrow().clone();
        self.peers.retain(|node, _| links.contains_key(node));
        let mut responses: FuturesUnordered<_> = links
            .into_iter()
            .map(|(node, incarnation)| poll(shared, node, incarnation))
            .collect();
        while let Some(response) = responses.next().await {
            let Some(PeerReading {
                node,
                incarnation,
                reading,
                sent_at,
                received_at,
            }) = response
            else {
                continue;
            };
            let peer = self.peers.entry(node);
            let peer = peer.or_insert_with(|| PeerClock::new(incarnation));
            peer.record(incarnation, &reading, sent_at, received_at);
            if shared.clock.offset().is_none() {
                adopt_peer_time(&shared.clock, peer, &reading);
                self.anchor = (shared.clock.offset().unwrap_or_default(), received_at);
            }
            self.update_time(shared);
        }
    }

    /// Updates the cluster time from the latest clock readings.
    fn update_time(&mut self, shared: &Shared) {
        let clock = &shared.clock;
        let voter_clocks = self.voter_clocks(shared);
        metrics::clock_readings(voter_clocks.readings.len());
        let voters = voter_clocks.voters.len();
        let readings = voter_clocks.readings.len();
        let source = match (
            agreement::range(voters, voter_clocks.readings),
            clock.offset(),
        ) {
            (Some(range), Some(current)) => {
                let offset = agreement::clamp(current, &range);
                clock.set_offset(offset);
                self.record_time_step(shared, offset - current, (readings, voters));
                TimeSource::Agreed
            }
            // With no previous time, take the lower bound: a time that is behind expires nothing early.
            (Some(range), None) => {
                let offset = *range.start();
                clock.set_offset(offset);
                clock.settle_for(shared.config.clock_settle);
                self.anchor = (offset, clock.uptime());
                TimeSource::Agreed
            }
            (None, Some(_)) => TimeSource::Held,
            (None, None) => TimeSource::None,
        };
        clock.set_source(source);
    }

    /// Suspends expiry by age for a while after a large adjustment of the time, even one made in small steps.
    fn record_time_step(
        &mut self,
        shared: &Shared,
        step_ms: i64,
        (readings, voters): (usize, usize),
    ) {
        let clock = &shared.clock;
        let offset = clock.offset().unwrap_or_default();
        let now = clock.uptime();
        let (anchor, since) = self.anchor;
        let is_large_shift = (offset - anchor).unsigned_abs() > LARGE_SHIFT_MS;
        if is_large_shift || now.saturating_sub(since) > shared.config.clock_settle {
            self.anchor = (offset, now);
        }
        if is_large_shift {
            clock.settle_for(shared.config.clock_settle);
        }
        if step_ms.unsigned_abs() > MAX_UNLOGGED_STEP_MS {
            metrics::clock_stepped();
            let direction = if step_ms > 0 { "forward" } else { "back" };
            let magnitude = format_magnitude(step_ms);
            let settled_at = clock.now().saturating_add(clock.expiry_suspended_for());
            tracing::warn!(
                %settled_at,
                "the cluster's time moved {direction} by {magnitude}, based on {readings} of {voters} clocks; expiry \
                 by age is suspended until settled_at"
            );
        }
    }

    fn voter_clocks(&self, shared: &Shared) -> VoterClocks {
        let voters = voters(shared);
        let now = shared.clock.uptime();
        let offset = |node: &NodeId| {
            if *node == shared.me {
                Some(shared.clock.own_offset())
            } else {
                self.peers.get(node)?.offset(now)
            }
        };
        VoterClocks {
            readings: voters.iter().filter_map(offset).collect(),
            voters,
        }
    }

    /// Returns the offset from cluster time of each node with a recent reading.
    fn offsets(&self, shared: &Shared) -> BTreeMap<NodeId, i64> {
        let Some(time) = shared.clock.offset() else {
            return BTreeMap::new();
        };
        let now = shared.clock.uptime();
        let peers = self.peers.iter();
        let peers = peers.filter_map(|(node, peer)| Some((*node, peer.offset(now)?)));
        let own = (shared.me, shared.clock.own_offset());
        let all = peers.chain([own]);
        all.map(|(node, offset)| (node, offset - time)).collect()
    }
}

async fn poll(shared: &Shared, node: NodeId, incarnation: Incarnation) -> Option<PeerReading> {
    let sent_at = shared.clock.uptime();
    let call = shared
        .network
        .call(node, message_kinds::CLOCK, Bytes::new(), QUERY_TIMEOUT);
    let reading = Reading::decode(call.await.ok()?).ok()?;
    Some(PeerReading {
        node,
        incarnation,
        reading,
        sent_at,
        received_at: shared.clock.uptime(),
    })
}

/// Adopts the peer's cluster time, if it has one, and suspends expiry by age for as long as the peer does.
fn adopt_peer_time(clock: &ClusterClock, peer: &PeerClock, reading: &Reading) {
    if let Some(agreed) = reading.agreed {
        let peer_offset = agreed.as_millis() as i64 - millis(reading.uptime) as i64;
        clock.set_offset(peer_offset + peer.ahead());
        clock.settle_for(reading.expiry_suspended_for);
    }
}

/// The nodes whose clocks count: the voters of the meta group, or the configured peers before it exists.
fn voters(shared: &Shared) -> BTreeSet<NodeId> {
    let meta_voters = shared.meta_group().map(|group| group.voters());
    let meta_voters = meta_voters.filter(|voters| !voters.is_empty());
    let listed = || shared.config.peers.iter().map(|peer| NodeId(peer.id));
    meta_voters.map_or_else(|| listed().collect(), |voters| voters.into_iter().collect())
}

/// Publishes how far the time of each replica's stream is ahead of cluster time.
fn measure_dates(shared: &Shared) {
    let (now, meta) = (shared.clock.now(), shared.meta_state());
    for partition in shared.partitions() {
        if let Some(hub) = meta.hub_name(partition.hub_id()) {
            let newest = partition.reader().bounds().last_enqueued_at;
            metrics::dated_ahead(hub, partition.id(), newest.since(now));
        }
    }
}
