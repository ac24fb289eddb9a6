//! Keeps a node whose data folder is empty or outdated from deciding an election of the meta group.
//!
//! Such a node has forgotten entries that it acknowledged. The meta group refuses its [`Start`], but that takes a
//! leader. So a candidate and each voter exchange the admitted starts that they know of, and the vote counts only if
//! both folders are up to date. An earlier release does not take part, so its peer checks itself with a [`probe`].

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use openraft::EntryPayload;
use roost_model::codec::{self, Version};
use roost_model::{Level, NodeId};
use tokio::sync::watch;
use tokio::time::timeout;

use super::guard::Excluded;
use super::log_store::LogStore;
use crate::blocking;
use crate::meta::start::Start;
use crate::meta::{MetaCommand, MetaEntry, MetaState, VERSION};
use crate::net::message_kinds;
use crate::net::peer_call::{PeerCall, PeerCallError, call_peer};
use crate::net::rpc::{CallError, Network};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a voter waits for its own link to a candidate, which it dials as soon as the candidate has connected.
const LINK_TIMEOUT: Duration = Duration::from_millis(500);

/// Compares this node's start with a peer's.
#[derive(Debug, Clone)]
pub(crate) struct StartCheck {
    me: NodeId,
    start: Start,
    meta: watch::Receiver<Arc<MetaState>>,
    log: LogStore,
    has_warned: Arc<AtomicBool>,
}

/// Asks a voter what it knows about its own starts and the caller's.
#[derive(Debug, Encode, Decode)]
pub(crate) struct StartsRequest;

/// What one node knows about its own starts and a peer's.
#[derive(Debug, Encode, Decode)]
#[bincode(decode_context = "()")]
pub(crate) struct KnownStarts {
    current: Start,
    last_admitted: Start,
    last_admitted_of_peer: Start,
}

impl PeerCall for StartsRequest {
    const KIND: u8 = message_kinds::STARTS;
    const LEVEL: Level = Level::V0_7;
    const TIMEOUT: Duration = Duration::from_secs(3);
    type Response = KnownStarts;
}

/// The response to a [`probe`].
#[derive(Debug, Clone, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub(crate) struct ProbeResponse {
    /// This node's meta replica belongs to a cluster already.
    pub(crate) initialized: bool,
    /// The most recent start of the calling node that the cluster has admitted.
    pub(crate) caller: Option<Start>,
}

// === impl StartCheck ===

impl StartCheck {
    pub(crate) fn new(
        me: NodeId,
        start: Start,
        meta: watch::Receiver<Arc<MetaState>>,
        log: LogStore,
    ) -> Self {
        Self {
            me,
            start,
            meta,
            log,
            has_warned: Arc::default(),
        }
    }

    /// Fails if the data folder of this node or of `voter` is outdated.
    pub(super) async fn check_voter(
        &self,
        network: &Network,
        voter: NodeId,
    ) -> Result<(), Excluded> {
        let theirs = match call_peer(network, voter, &StartsRequest).await {
            Err(PeerCallError::OlderRelease) => return self.check_self(network, voter).await,
            response => response?,
        };
        let ours = self.known_starts(voter).await?;
        for (node, own, other) in [(self.me, &ours, &theirs), (voter, &theirs, &ours)] {
            let admitted = [own.last_admitted, other.last_admitted_of_peer];
            if own.current.is_outdated(&admitted) {
                return Err(self.warn_once(Excluded::Outdated(node)));
            }
        }
        Ok(())
    }

    /// Fails if this node's data folder is outdated, judging by what `peer`, a node of an earlier release, knows.
    pub(crate) async fn check_self(&self, network: &Network, peer: NodeId) -> Result<(), Excluded> {
        let meta = self.meta.borrow().clone();
        if meta.nodes.get(&self.me).map(|record| record.start) == Some(self.start) {
            return Ok(());
        }
        let mut links = network.links();
        let _ = timeout(LINK_TIMEOUT, links.wait_for(|up| up.contains_key(&peer))).await;
        let known_to_peer = match probe(network, peer).await {
            Err(PeerCallError::Call(CallError::Unreachable)) if self.start.after == 0 => {
                return Err(self.warn_once(Excluded::Unverified(peer)));
            }
            // The peer may have a new address, which it can announce only to a leader.
            Err(PeerCallError::Call(CallError::Unreachable)) => None,
            response => response?.caller,
        };
        let ours = self.known_starts(peer).await?;
        let admitted = [ours.last_admitted, known_to_peer.unwrap_or_default()];
        if self.start.is_outdated(&admitted) {
            return Err(self.warn_once(Excluded::Outdated(self.me)));
        }
        Ok(())
    }

    fn warn_once(&self, error: Excluded) -> Excluded {
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!("a vote does not count, because {error}; start the other nodes");
        }
        error
    }

    /// Returns what this replica knows about the starts of this node and of `peer`.
    pub(crate) async fn known_starts(&self, peer: NodeId) -> io::Result<KnownStarts> {
        // After a crash, a replica does not know that its last entries are committed until it has a leader.
        let log = self.log.clone();
        let announced = blocking::run(move || uncommitted_starts(&log)).await??;
        let meta = self.meta.borrow().clone();
        let last_admitted = |node| {
            let mut last = meta.nodes.get(&node)?.start;
            for (_, start) in announced.iter().filter(|(id, _)| *id == node) {
                if start.continues(&last) {
                    last = *start;
                }
            }
            Some(last)
        };
        Ok(KnownStarts {
            current: self.start,
            last_admitted: last_admitted(self.me).unwrap_or_default(),
            last_admitted_of_peer: last_admitted(peer).unwrap_or_default(),
        })
    }
}

/// Asks a node of any release whether it belongs to a cluster, and which start of this node that has admitted.
pub(crate) async fn probe(network: &Network, peer: NodeId) -> Result<ProbeResponse, PeerCallError> {
    let call = network.call(peer, message_kinds::PROBE, Bytes::new(), PROBE_TIMEOUT);
    Ok(codec::decode_versioned(VERSION, &call.await?)?)
}

/// Returns the starts that are announced in the log after its commit index. Reads one entry at a time.
fn uncommitted_starts(log: &LogStore) -> io::Result<Vec<(NodeId, Start)>> {
    let known = log.committed()?.max(log.purged()?);
    let first = known.map_or(0, |id| id.index + 1);
    let mut starts = Vec::new();
    for index in first..log.last_index().map_or(0, |last| last + 1) {
        // An entry that cannot be decoded admits no start, and must not prevent every election.
        if let EntryPayload::Normal(proposal) = log.entry(index)?.payload
            && let Ok(MetaEntry::Command(MetaCommand::Announce { node, start, .. })) =
                MetaEntry::decode(Level::NEWEST, &proposal.command()?)
        {
            starts.push((node, start));
        }
    }
    Ok(starts)
}
