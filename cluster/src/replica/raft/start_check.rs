//! Keeps a node whose data folder is empty or outdated from deciding an election of the meta group.
//!
//! Such a node has forgotten entries that it acknowledged. The meta group refuses its [`Start`], but that takes a
//! leader. So a candidate and each voter exchange the admitted starts that they know of, and the vote counts only if
//! both folders are up to date.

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

use super::guard::Excluded;
use super::log_store::LogStore;
use crate::meta::start::Start;
use crate::meta::{MetaCommand, MetaEntry, MetaState, VERSION, version_of};
use crate::net::message_kinds;
use crate::net::peer_call::PeerCallError;
use crate::net::rpc::Network;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Compares this node's start with a voter's.
#[derive(Debug, Clone)]
pub(crate) struct StartCheck {
    me: NodeId,
    start: Start,
    meta: watch::Receiver<Arc<MetaState>>,
    log: LogStore,
    has_warned: Arc<AtomicBool>,
}

/// What one node knows about its own starts and a peer's.
#[derive(Debug, Encode, Decode)]
#[bincode(decode_context = "Version")]
struct KnownStarts {
    current: Start,
    last_admitted: Start,
    last_admitted_of_peer: Start,
}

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

    /// Fails if the data folder of this node or of `voter` is outdated. A voter of an earlier release is not checked.
    pub(super) async fn verify(&self, network: &Network, voter: NodeId) -> Result<(), Excluded> {
        if network
            .newest_level(voter)
            .is_some_and(|level| level < Level::V0_7)
        {
            return Ok(());
        }
        let call = network.call(voter, message_kinds::STARTS, Bytes::new(), CALL_TIMEOUT);
        let response = call.await.map_err(PeerCallError::from)?;
        let theirs: KnownStarts =
            codec::decode_versioned(VERSION, &response).map_err(PeerCallError::from)?;
        let ours = self.known_starts(voter)?;
        for (node, own, other) in [(self.me, &ours, &theirs), (voter, &theirs, &ours)] {
            let admitted = [own.last_admitted, other.last_admitted_of_peer];
            if own.current.is_outdated(&admitted) {
                let error = Excluded::Outdated(node);
                if !self.has_warned.swap(true, Ordering::Relaxed) {
                    tracing::warn!(%voter, "a vote does not count, because {error}; start the other nodes");
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Handles [`message_kinds::STARTS`].
    pub(crate) fn handle_request(&self, candidate: NodeId) -> io::Result<Bytes> {
        let starts = self.known_starts(candidate)?;
        Ok(codec::encode(version_of(Level::FIRST), &starts).into())
    }

    fn known_starts(&self, peer: NodeId) -> io::Result<KnownStarts> {
        // After a crash, a replica does not know that its last entries are committed until it has a leader.
        let announced = self.uncommitted_starts()?;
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

    /// Returns the starts that are announced in the log after its commit index.
    fn uncommitted_starts(&self) -> io::Result<Vec<(NodeId, Start)>> {
        let first = self.log.committed()?.map_or(0, |id| id.index + 1);
        let count = self
            .log
            .last_index()
            .map_or(0, |last| (last + 1).saturating_sub(first));
        let tail = self.log.tail(count, usize::MAX)?;
        let mut starts = Vec::new();
        for entry in tail.into_iter().flat_map(|tail| tail.entries) {
            if let EntryPayload::Normal(proposal) = entry.payload
                && let Ok(MetaEntry::Command(MetaCommand::Announce { node, start, .. })) =
                    MetaEntry::decode(Level::NEWEST, &proposal.command()?)
            {
                starts.push((node, start));
            }
        }
        Ok(starts)
    }
}
