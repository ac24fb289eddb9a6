//! Polls the other nodes' clocks and derives the cluster time from them.

mod agreement;
mod dates;
mod peer;
mod reading;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use roost_model::{Incarnation, Level, NodeId};

use self::dates::Dates;
use self::peer::PeerClock;
use self::reading::Reading;
use self::warnings::ClockSkewWarnings;
pub(crate) use self::warnings::amount;
use crate::clock::Clock as _;
use crate::metrics;
use crate::net::message_kinds;
use crate::shared::Shared;
use crate::time::{ClusterClock, TimeSource, millis};

const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// The interval while the time is unknown; the node does not serve until then.
const INITIAL_SYNC_INTERVAL: Duration = Duration::from_millis(50);
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// Adjustments of the cluster time up to this size are not logged.
const MAX_SILENT_STEP_MS: u64 = 1_000;
/// A larger total adjustment within the settling period suspends expiry by age.
const MAX_SETTLED_SHIFT_MS: u64 = 60_000;

/// State kept between synchronization rounds.
struct Round {
    peers: BTreeMap<NodeId, PeerClock>,
    /// The offset and the uptime from which movements of the time are measured.
    anchor: (i64, Duration),
    warnings: ClockSkewWarnings,
    dates: Dates,
}

/// A peer's clock reading, with this node's uptime at the request and at the response.
struct PeerReading {
    node: NodeId,
    incarnation: Incarnation,
    reading: Reading,
    asked: Duration,
    answered: Duration,
}

/// The voters' clock offsets at one moment.
struct Vote {
    voters: BTreeSet<NodeId>,
    /// Offsets of wall clocks to this machine's uptime.
    heard: Vec<i64>,
    /// Number of reachable voters on release 0.1, which does not report its clock.
    silent: usize,
}

pub(crate) async fn run(shared: Arc<Shared>) {
    let clock = &shared.clock;
    if shared.config.newest_level == Level::FIRST {
        // Emulate release 0.1, which uses only its own clock.
        clock.settle_for(Duration::ZERO);
        return clock.set_source(TimeSource::Own);
    }
    let mut round = Round {
        peers: BTreeMap::new(),
        anchor: (0, Duration::ZERO),
        warnings: ClockSkewWarnings::default(),
        dates: Dates::default(),
    };
    loop {
        round.decide(&shared);
        round.ask(&shared).await;
        let offsets = round.offsets(&shared);
        round.warnings.observe(&offsets, clock.uptime());
        metrics::clock_offsets(shared.meta_state().nodes.keys(), &offsets);
        *clock.offsets.lock() = offsets;
        round.dates.check(&shared);
        let known = clock.view().source != TimeSource::None;
        tokio::time::sleep(if known {
            SYNC_INTERVAL
        } else {
            INITIAL_SYNC_INTERVAL
        })
        .await;
    }
}

/// Handles [`message_kinds::CLOCK`].
pub(crate) fn answer_clock(clock: &ClusterClock) -> Bytes {
    let uptime = clock.local.uptime();
    let agreed = clock
        .offset()
        .map(|offset| millis(uptime).saturating_add_signed(offset));
    let reading = Reading {
        uptime,
        wall: clock.local.now(),
        agreed: agreed.map(roost_model::Timestamp),
        unsettled_for: clock.unsettled_for(),
    };
    reading.encode()
}

// === impl Round ===

impl Round {
    /// Polls every reachable peer and applies each response as it arrives.
    async fn ask(&mut self, shared: &Shared) {
        let links = shared.network.links().borrow().clone();
        self.peers.retain(|node, _| links.contains_key(node));
        let reports_clock = |node: &NodeId| shared.network.newest_level(*node) > Some(Level::FIRST);
        let asked = links.into_iter().filter(|(node, _)| reports_clock(node));
        let mut answers: FuturesUnordered<_> = asked
            .map(|(node, incarnation)| ask(shared, node, incarnation))
            .collect();
        while let Some(answer) = answers.next().await {
            let Some(PeerReading {
                node,
                incarnation,
                reading,
                asked,
                answered,
            }) = answer
            else {
                continue;
            };
            let peer = self.peers.entry(node);
            let peer = peer.or_insert_with(|| PeerClock::new(incarnation));
            peer.note(incarnation, &reading, asked, answered);
            if shared.clock.offset().is_none() {
                adopt(&shared.clock, peer, &reading);
                self.anchor = (shared.clock.offset().unwrap_or_default(), answered);
            }
            self.decide(shared);
        }
    }

    /// Updates the cluster time from the latest clock readings.
    fn decide(&mut self, shared: &Shared) {
        let clock = &shared.clock;
        let vote = self.vote(shared);
        metrics::clocks_heard(vote.heard.len());
        let voters = vote.voters.len();
        let heard = vote.heard.len();
        let held = match clock.view().source {
            TimeSource::Own => Some(clock.own_offset()),
            _ => clock.offset(),
        };
        let source = match (agreement::range(voters, vote.heard), held) {
            (Some(range), Some(held)) => {
                let offset = agreement::follow(held, &range);
                clock.set_offset(offset);
                self.settle(shared, offset - held, (heard, voters));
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
            (None, _) if clock.offset().is_some() => TimeSource::Held,
            (None, _) if (heard + vote.silent) * 2 > voters => {
                if clock.view().source == TimeSource::None {
                    clock.settle_for(shared.config.clock_settle);
                }
                TimeSource::Own
            }
            (None, Some(_)) => TimeSource::Own,
            (None, None) => TimeSource::None,
        };
        clock.set_source(source);
    }

    /// Suspends expiry by age for a while after the time has moved far, however slowly.
    fn settle(&mut self, shared: &Shared, moved: i64, (heard, voters): (usize, usize)) {
        let clock = &shared.clock;
        let offset = clock.offset().unwrap_or_default();
        let now = clock.uptime();
        let (anchor, since) = self.anchor;
        let went_far = (offset - anchor).unsigned_abs() > MAX_SETTLED_SHIFT_MS;
        if went_far || now.saturating_sub(since) > shared.config.clock_settle {
            self.anchor = (offset, now);
        }
        if went_far {
            clock.settle_for(shared.config.clock_settle);
        }
        if moved.unsigned_abs() > MAX_SILENT_STEP_MS {
            metrics::clock_stepped();
            let direction = if moved > 0 { "forward" } else { "back" };
            let by = amount(moved);
            let settled_at = clock.now().saturating_add(clock.unsettled_for());
            tracing::warn!(
                %settled_at,
                "the cluster's time moved {direction} by {by}, as {heard} of {voters} clocks say; until it has \
                 settled nothing is dropped for its age"
            );
        }
    }

    fn vote(&self, shared: &Shared) -> Vote {
        let voters = voters(shared);
        let now = shared.clock.uptime();
        let offset = |node: &NodeId| {
            if *node == shared.me {
                Some(shared.clock.own_offset())
            } else {
                self.peers.get(node)?.offset(now)
            }
        };
        let silent = |node: &&NodeId| shared.network.newest_level(**node) == Some(Level::FIRST);
        Vote {
            heard: voters.iter().filter_map(offset).collect(),
            silent: voters.iter().filter(silent).count(),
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

async fn ask(shared: &Shared, node: NodeId, incarnation: Incarnation) -> Option<PeerReading> {
    let asked = shared.clock.uptime();
    let call = shared
        .network
        .call(node, message_kinds::CLOCK, Bytes::new(), QUERY_TIMEOUT);
    let reading = Reading::decode(call.await.ok()?).ok()?;
    Some(PeerReading {
        node,
        incarnation,
        reading,
        asked,
        answered: shared.clock.uptime(),
    })
}

/// Adopts the peer's cluster time, if it has one, and its remaining settling period.
fn adopt(clock: &ClusterClock, peer: &PeerClock, reading: &Reading) {
    if let Some(agreed) = reading.agreed {
        let by_peer = agreed.as_millis() as i64 - millis(reading.uptime) as i64;
        clock.set_offset(by_peer + peer.ahead());
        clock.settle_for(reading.unsettled_for);
    }
}

/// The nodes whose clocks count: the voters of the meta group, or its founders before it exists.
fn voters(shared: &Shared) -> BTreeSet<NodeId> {
    let known = shared.meta_group().map(|group| group.voters());
    let known = known.filter(|voters| !voters.is_empty());
    let listed = || shared.config.peers.iter().map(|peer| NodeId(peer.id));
    known.map_or_else(|| listed().collect(), |voters| voters.into_iter().collect())
}
