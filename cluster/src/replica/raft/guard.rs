//! Isolates a replica from replicas with a different [history](super::history).
//!
//! A candidate compares histories with each voter, and a leader with each follower before its first entry of a term
//! and after each broken link. Where they contradict each other no vote counts and no entry is sent. In the meta group,
//! the same holds if either node has [lost data](super::start_check).

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use parking_lot::Mutex;
use roost_engine::GroupId;
use roost_model::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

use super::excluded::Excluded;
use super::history::History;
use super::log_store::LogStore;
use super::start_check::StartCheck;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::rpc::Network;

/// Asks a peer to compare its log of a group with the caller's.
#[derive(Debug, Encode, Decode)]
pub(crate) struct CompareHistory {
    pub(crate) group: u32,
    history: History,
    /// Index of a contradiction that the caller found earlier, which the peer may be unable to detect.
    conflict: Option<u64>,
}

/// The peer's history, and the contradiction that it has found.
#[derive(Debug, Encode, Decode)]
pub(crate) struct HistoryResponse {
    history: History,
    conflict: Option<u64>,
}

impl PeerCall for CompareHistory {
    const KIND: u8 = message_kinds::HISTORY;
    const TIMEOUT: Duration = Duration::from_secs(3);
    type Response = HistoryResponse;
}

/// Tracks the results of comparing one replica's history with those of its peers.
#[derive(Debug)]
pub(crate) struct HistoryGuard {
    group: GroupId,
    network: Network,
    log: LogStore,
    /// Only the meta group needs it, because partitions open after the node's start is admitted.
    pub(crate) start_check: Option<StartCheck>,
    /// The term and the link's start time when each follower was last compared.
    admitted: Mutex<BTreeMap<NodeId, (u64, Instant)>>,
    /// The peers whose logs contradict this one, each with the index of a conflicting entry.
    contradictions: watch::Sender<BTreeMap<NodeId, u64>>,
}

impl HistoryGuard {
    pub(crate) fn new(
        group: GroupId,
        network: Network,
        log: LogStore,
        start_check: Option<StartCheck>,
    ) -> Arc<HistoryGuard> {
        Arc::new(HistoryGuard {
            group,
            network,
            log,
            start_check,
            admitted: Mutex::default(),
            contradictions: watch::Sender::default(),
        })
    }

    pub(crate) fn contradictions(&self) -> watch::Receiver<BTreeMap<NodeId, u64>> {
        self.contradictions.subscribe()
    }

    /// Compares histories and starts with a peer, and returns the peer's history.
    pub(crate) async fn compare(&self, peer: NodeId) -> Result<History, Excluded> {
        // Histories come first, because a replica that has diverged may be wrong about starts.
        let history = self.compare_histories(peer).await?;
        if let Some(check) = &self.start_check {
            check.compare(peer).await?;
        }
        Ok(history)
    }

    /// Returns the peer's history, unless it contradicts this one.
    async fn compare_histories(&self, peer: NodeId) -> Result<History, Excluded> {
        let request = CompareHistory {
            group: self.group.0,
            history: History::of(&self.log)?,
            conflict: self.contradictions.borrow().get(&peer).copied(),
        };
        let response = peer_call::call_peer(&self.network, peer, &request).await?;
        let conflict = response
            .history
            .contradiction(&self.log)?
            .or(response.conflict);
        self.record(peer, conflict);
        conflict.map_or(Ok(response.history), |index| {
            Err(Excluded::Contradiction(index))
        })
    }

    /// Whether a peer has purged all entries with which this log could be compared.
    pub(crate) fn ends_in_purged_range_of(&self, history: &History) -> bool {
        history.has_purged_past(&self.log)
    }

    /// Whether this log has purged all entries with which a peer's could be compared.
    pub(crate) fn has_purged_past(&self, history: &History) -> bool {
        history.ends_in_purged_range_of(&self.log)
    }

    /// Checks that the leader of `term` may replicate to `peer`.
    pub(crate) async fn admit_follower(
        self: &Arc<Self>,
        peer: NodeId,
        term: u64,
    ) -> Result<(), Excluded> {
        let term_and_link = self.network.up_since(peer).map(|link| (term, link));
        if term_and_link.is_some() && self.admitted.lock().get(&peer) == term_and_link.as_ref() {
            return Ok(());
        }
        // Use a separate task, because a heartbeat may time out before a slow link responds.
        let guard = Arc::clone(self);
        let admission = tokio::spawn(async move {
            let history = guard.compare(peer).await?;
            if let Some(index) = history.missing_at_leader(&guard.log, term)? {
                return Err(Excluded::Ahead(index));
            }
            guard
                .admitted
                .lock()
                .extend(term_and_link.map(|term_and_link| (peer, term_and_link)));
            Ok(())
        });
        admission.await.map_err(io::Error::other)?
    }

    pub(crate) fn handle_request(
        &self,
        peer: NodeId,
        request: &CompareHistory,
    ) -> Result<HistoryResponse, Excluded> {
        let conflict = request.history.contradiction(&self.log)?;
        self.record(peer, conflict.or(request.conflict));
        let history = History::of(&self.log)?;
        Ok(HistoryResponse { history, conflict })
    }

    /// Forgets the contradictions of peers for which `is_gone` returns true.
    pub(crate) fn forget(&self, is_gone: impl Fn(NodeId) -> bool) {
        self.contradictions
            .send_modify(|known| known.retain(|peer, _| !is_gone(*peer)));
    }

    fn record(&self, peer: NodeId, conflict: Option<u64>) {
        self.contradictions
            .send_if_modified(|known| match conflict {
                Some(index) => known.insert(peer, index).is_none(),
                None => known.remove(&peer).is_some(),
            });
    }
}
