//! Publishes which peers can be reached.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use roost_model::{Incarnation, Level, NodeId};
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;

use super::metrics;

/// Number of buffered events. A subscriber that falls further behind misses some.
const BACKLOG: usize = 256;

/// A change of the control link that this node dialed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkEvent {
    /// Calls to the node go through.
    Up(NodeId),
    /// The connection broke or fell silent, or the node left the address book.
    Down(NodeId),
}

/// The active link to a node. Its id keeps a replaced link from reporting its successor as down.
#[derive(Debug, Clone, Copy)]
struct ActiveLink {
    link: u64,
    since: Instant,
    /// The highest level that the node's release supports.
    newest_level: Level,
}

/// The state of all links.
#[derive(Debug)]
pub(crate) struct LinkRegistry {
    active: Mutex<BTreeMap<NodeId, ActiveLink>>,
    up: watch::Sender<BTreeMap<NodeId, Incarnation>>,
    events: broadcast::Sender<LinkEvent>,
}

// === impl LinkRegistry ===

impl LinkRegistry {
    pub(crate) fn new() -> LinkRegistry {
        LinkRegistry {
            active: Mutex::default(),
            up: watch::Sender::new(BTreeMap::new()),
            events: broadcast::Sender::new(BACKLOG),
        }
    }

    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        self.up.borrow().contains_key(&node)
    }

    /// Returns when the link to `node` came up, or `None` if it is down.
    pub(crate) fn up_since(&self, node: NodeId) -> Option<Instant> {
        self.active.lock().get(&node).map(|entry| entry.since)
    }

    /// The highest level that the node's release supports, if the node can be reached.
    pub(crate) fn newest_level(&self, node: NodeId) -> Option<Level> {
        let active = self.active.lock();
        active.get(&node).map(|entry| entry.newest_level)
    }

    pub(crate) fn links(&self) -> watch::Receiver<BTreeMap<NodeId, Incarnation>> {
        self.up.subscribe()
    }

    pub(crate) fn events(&self) -> broadcast::Receiver<LinkEvent> {
        // Subscribe under the lock, so that a change that is already visible produces no event.
        let _active = self.active.lock();
        self.events.subscribe()
    }

    pub(crate) fn up(
        &self,
        node: NodeId,
        link: u64,
        incarnation: Incarnation,
        newest_level: Level,
    ) {
        let mut active = self.active.lock();
        let entry = ActiveLink {
            link,
            since: Instant::now(),
            newest_level,
        };
        active.insert(node, entry);
        self.up.send_modify(|up| {
            up.insert(node, incarnation);
        });
        // Send under the lock to keep events in order. There may be no subscribers.
        let _ = self.events.send(LinkEvent::Up(node));
    }

    /// Marks `node` as down if `link` is its active link.
    pub(crate) fn down(&self, node: NodeId, link: u64) {
        let mut active = self.active.lock();
        if active.get(&node).is_none_or(|entry| entry.link != link) {
            return;
        }
        active.remove(&node);
        self.up.send_modify(|up| {
            up.remove(&node);
        });
        metrics::link_lost();
        let _ = self.events.send(LinkEvent::Down(node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_link_cannot_mark_its_node_as_down() {
        let registry = LinkRegistry::new();
        let mut events = registry.events();
        let node = NodeId(2);
        registry.up(node, 1, Incarnation(1), Level::NEWEST);
        registry.down(node, 1);
        registry.up(node, 2, Incarnation(1), Level::NEWEST);
        registry.down(node, 1);
        assert!(registry.is_up(node));
        for expected in [
            LinkEvent::Up(node),
            LinkEvent::Down(node),
            LinkEvent::Up(node),
        ] {
            assert_eq!(events.try_recv(), Ok(expected));
        }
        assert!(events.try_recv().is_err());
    }
}
