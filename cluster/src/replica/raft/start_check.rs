//! Keeps a node that has lost data out of the meta group's quorums.
//!
//! Such a node has forgotten entries that it acknowledged. The meta group refuses its [`Start`], but that takes a
//! quorum. So whenever two replicas compare their histories, each also tells the other's last admitted start, and one
//! whose folder is older takes no further part.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use openraft::EntryPayload;
use roost_model::codec::{self, Version};
use roost_model::{Level, NodeId};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::excluded::Excluded;
use super::log_store::LogStore;
use crate::blocking;
use crate::meta::start::Start;
use crate::meta::{MetaCommand, MetaState, VERSION};
use crate::net::message_kinds;
use crate::net::peer_call::{PeerCall, PeerCallError, call_peer};
use crate::net::rpc::Network;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Compares this node's start with those that the cluster has admitted.
#[derive(Debug)]
pub(crate) struct StartCheck {
    me: NodeId,
    start: Start,
    network: Network,
    meta: watch::Receiver<Arc<MetaState>>,
    log: LogStore,
    /// Cancelled once this node's data folder is known to be outdated.
    pub(crate) outdated: CancellationToken,
}

/// Carries the peer's last admitted start. The response is the caller's.
#[derive(Debug, Encode, Decode)]
#[bincode(decode_context = "()")]
pub(crate) struct StartsRequest(Start);

impl PeerCall for StartsRequest {
    const KIND: u8 = message_kinds::STARTS;
    const TIMEOUT: Duration = Duration::from_secs(3);
    type Response = Start;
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
        network: Network,
        meta: watch::Receiver<Arc<MetaState>>,
        log: LogStore,
    ) -> Self {
        Self {
            me,
            start,
            network,
            meta,
            log,
            outdated: CancellationToken::new(),
        }
    }

    /// Fails if the data folder of this node or of `peer` is outdated.
    pub(super) async fn compare(&self, peer: NodeId) -> Result<(), Excluded> {
        let request = StartsRequest(self.last_admitted(peer).await?);
        self.check(call_peer(&self.network, peer, &request).await?)
            .await
    }

    /// Returns the last admitted start of `peer`, unless this node's data folder is outdated.
    pub(crate) async fn handle_request(
        &self,
        peer: NodeId,
        request: StartsRequest,
    ) -> Result<Start, Excluded> {
        self.check(request.0).await?;
        Ok(self.last_admitted(peer).await?)
    }

    /// Fails if this replica or a peer knows of a start that this node's data folder has not seen.
    async fn check(&self, known_to_peer: Start) -> Result<(), Excluded> {
        let known = self.last_admitted(self.me).await?;
        let admitted = [known, known_to_peer];
        // Once the current start is admitted, a peer that disagrees has diverged.
        if known != self.start && self.start.is_outdated(&admitted) {
            self.outdated.cancel();
        }
        if self.outdated.is_cancelled() {
            return Err(Excluded::Outdated);
        }
        Ok(())
    }

    /// Returns the last start of `node` that this replica's log admits, or the default if there is none.
    async fn last_admitted(&self, node: NodeId) -> io::Result<Start> {
        // After a crash, a replica does not know that its last entries are committed until it has a leader.
        let log = self.log.clone();
        let announced = blocking::run(move || uncommitted_starts(&log, node)).await??;
        let meta = self.meta.borrow().clone();
        let Some(mut last) = meta.nodes.get(&node).map(|it| it.start) else {
            return Ok(Start::default());
        };
        for start in announced {
            if start.continues(&last) {
                last = start;
            }
        }
        Ok(last)
    }
}

/// Asks a node whether it belongs to a cluster, and which start of this node that has admitted.
pub(crate) async fn probe(network: &Network, peer: NodeId) -> Result<ProbeResponse, PeerCallError> {
    let call = network.call(peer, message_kinds::PROBE, Bytes::new(), PROBE_TIMEOUT);
    Ok(codec::decode_versioned(VERSION, &call.await?)?)
}

/// Returns the starts of `id` that are announced in the log after its commit index. Reads one entry at a time.
fn uncommitted_starts(log: &LogStore, id: NodeId) -> io::Result<Vec<Start>> {
    let known = log.committed()?.max(log.purged()?);
    let first = known.map_or(0, |id| id.index + 1);
    let mut starts = Vec::new();
    for index in first..log.last_index().map_or(0, |last| last + 1) {
        // An entry that cannot be decoded admits no start, and must not prevent every election.
        if let EntryPayload::Normal(proposal) = log.entry(index)?.payload
            && let Ok(MetaCommand::Announce { node, start, .. }) =
                MetaCommand::from_bytes(Level::NEWEST, &proposal.command()?)
            && node == id
        {
            starts.push(start);
        }
    }
    Ok(starts)
}
