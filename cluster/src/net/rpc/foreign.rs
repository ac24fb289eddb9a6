//! The nodes that answer for another cluster.
//!
//! Links to such nodes are refused and redialed, so each failed handshake renews an entry.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_model::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

use super::identity::Standing;

/// How long an entry lasts without another handshake. Longer than a dial's timeout plus its backoff.
const ENTRY_LIFETIME: Duration = Duration::from_secs(5);

/// What a node of another cluster has said in a handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct ForeignNode {
    /// The id of its cluster.
    pub(crate) cluster: u128,
    pub(crate) standing: Standing,
}

/// The handshakes with one node, without a gap of [`ENTRY_LIFETIME`].
#[derive(Debug)]
pub(crate) struct Entry {
    node: ForeignNode,
    first_seen: Instant,
    last_seen: Instant,
}

/// The recently seen nodes of other clusters.
#[derive(Debug, Default)]
pub(crate) struct ForeignNodes {
    seen: watch::Sender<BTreeMap<NodeId, Entry>>,
}

// === impl ForeignNodes ===

impl ForeignNodes {
    pub(super) fn record(&self, id: NodeId, node: ForeignNode) {
        self.seen.send_modify(|seen| {
            seen.retain(|_, entry| entry.last_seen.elapsed() < ENTRY_LIFETIME);
            let last_seen = Instant::now();
            let first_seen = seen.get(&id).map_or(last_seen, |entry| entry.first_seen);
            let entry = Entry {
                node,
                first_seen,
                last_seen,
            };
            seen.insert(id, entry);
        });
    }

    pub(super) fn forget(&self, id: NodeId) {
        self.seen
            .send_if_modified(|seen| seen.remove(&id).is_some());
    }

    pub(crate) fn current(&self) -> BTreeMap<NodeId, ForeignNode> {
        let seen = self.seen.borrow();
        let recent = seen
            .iter()
            .filter(|(_, entry)| entry.last_seen.elapsed() < ENTRY_LIFETIME);
        recent.map(|(id, entry)| (*id, entry.node)).collect()
    }

    /// Returns the time between the first and the latest handshake with a node.
    pub(super) fn seen_for(&self, id: NodeId) -> Duration {
        let seen = self.seen.borrow();
        seen.get(&id)
            .map_or(Duration::ZERO, |entry| entry.last_seen - entry.first_seen)
    }

    /// Returns a receiver that is notified when a node is recorded or forgotten, but not when an entry expires.
    pub(crate) fn subscribe(&self) -> watch::Receiver<BTreeMap<NodeId, Entry>> {
        self.seen.subscribe()
    }
}
