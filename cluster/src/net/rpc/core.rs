//! The shared state of a node's RPC multiplexer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use roost_model::lineage::{Lineage, Relation};
use roost_model::{Incarnation, NodeId, Timestamp};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::acceptor::Acceptor;
use super::board::LinkRegistry;
use super::connection::Connection;
use super::foreign::{ForeignNode, ForeignNodes};
use super::handshake::{Established, HandshakeError, initiate_handshake};
use super::hello::{Hello, Lane, MIN_WINDOW};
use super::identity::{ClusterIdentity, Standing};
use super::link::Link;
use super::options::NetworkOptions;
use crate::lateness::Lateness;
use crate::net::transport::Transport;

pub(crate) struct Core {
    pub(crate) me: NodeId,
    pub(crate) options: NetworkOptions,
    /// The identity that later handshakes carry.
    pub(crate) identity: RwLock<ClusterIdentity>,
    /// The standing that later handshakes carry.
    pub(crate) standing: RwLock<Standing>,
    /// The cluster's ancestry. Set only in a recovered cluster; only the recovered node knows the parent.
    pub(crate) lineage: OnceLock<Lineage<u128>>,
    pub(crate) foreign: ForeignNodes,
    /// The former cluster has been seen with enough nodes to acknowledge writes. Never cleared.
    pub(crate) has_yielded: AtomicBool,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) acceptor: Arc<dyn Acceptor>,
    pub(crate) link_registry: LinkRegistry,
    pub(crate) lateness: Lateness,
    pub(crate) peers: RwLock<BTreeMap<NodeId, Peer>>,
    /// The connections that peers dialed, one per peer and lane.
    pub(crate) accepted: Mutex<BTreeMap<(NodeId, Lane), Arc<Connection>>>,
    /// The expiry time of each peer's certificate.
    pub(crate) certificates: Mutex<BTreeMap<NodeId, Timestamp>>,
    /// Removed nodes, whose connections are refused.
    pub(crate) removed: RwLock<BTreeSet<NodeId>>,
    /// A peer has reported that this node was removed.
    pub(crate) expelled: watch::Sender<bool>,
    /// The cluster of that peer, if it is not this node's.
    pub(crate) expelled_by: OnceLock<u128>,
    /// The last peer that was refused because its release is below the floor.
    pub(crate) old_peer: watch::Sender<Option<NodeId>>,
    /// While set, connections are neither dialed nor accepted.
    pub(crate) suspended: watch::Sender<bool>,
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
    pub(crate) next_link: AtomicU64,
}

/// The links to one peer.
pub(crate) struct Peer {
    pub(crate) control: Arc<Link>,
    pub(crate) bulk: Arc<Link>,
    pub(crate) tunnel: Arc<Link>,
}

// === impl Core ===

impl Core {
    pub(crate) fn new(
        me: NodeId,
        transport: Arc<dyn Transport>,
        acceptor: Arc<dyn Acceptor>,
        options: NetworkOptions,
    ) -> Core {
        Core {
            me,
            identity: RwLock::new(options.identity.clone()),
            standing: RwLock::default(),
            lineage: OnceLock::new(),
            foreign: ForeignNodes::default(),
            has_yielded: AtomicBool::new(false),
            options,
            transport,
            acceptor,
            link_registry: LinkRegistry::new(),
            lateness: Lateness::default(),
            peers: RwLock::default(),
            accepted: Mutex::default(),
            certificates: Mutex::default(),
            removed: RwLock::default(),
            expelled: watch::Sender::new(false),
            expelled_by: OnceLock::new(),
            old_peer: watch::Sender::new(None),
            suspended: watch::Sender::new(false),
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
            next_link: AtomicU64::new(1),
        }
    }

    /// Returns this node's hello, the first message of a handshake.
    pub(crate) fn hello(&self, lane: Lane) -> Hello {
        Hello {
            node: self.me,
            incarnation: self.options.incarnation,
            lane,
            window: self.receive_window(),
            cluster: self.options.cluster.clone(),
            identity: self.identity.read().clone(),
            standing: *self.standing.read(),
        }
    }

    /// Connects to a node and exchanges hellos.
    pub(crate) async fn initiate_handshake(
        &self,
        to: NodeId,
        address: &str,
        lane: Lane,
    ) -> Result<Established, HandshakeError> {
        let hello = self.hello(lane);
        let dialing = async {
            let stream = self.transport.dial(to, address).await?;
            initiate_handshake(stream, to, &hello).await
        };
        let result = timeout(self.options.dial_timeout, dialing)
            .await
            .unwrap_or(Err(HandshakeError::TimedOut));
        match &result {
            Ok(_) => self.foreign.forget(to),
            Err(HandshakeError::RefusedByOtherCluster { peer, .. }) => {
                self.record_foreign(to, *peer)
            }
            Err(_) => {}
        }
        result
    }

    /// Records a node of another cluster, and yields if the former cluster may have a quorum.
    ///
    /// Two nodes are enough whatever the size of that cluster, because they may be the majority of a partition.
    pub(super) fn record_foreign(&self, id: NodeId, node: ForeignNode) {
        self.foreign.record(id, node);
        let mut former = self.foreign.current();
        former.retain(|_, node| self.descends_from(node.cluster));
        if former.len() > 1
            || former
                .values()
                .any(|node| node.standing == Standing::Quorum)
        {
            self.has_yielded.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn receive_window(&self) -> u32 {
        self.options.stream_window.max(MIN_WINDOW)
    }

    /// Closes the links to a peer, failing their pending calls before it returns.
    pub(crate) fn remove_peer(&self, peer: &Peer) {
        for link in [&peer.control, &peer.bulk, &peer.tunnel] {
            link.close();
            self.link_registry.down(link.to, link.id);
        }
    }

    /// Sets the removed nodes, and closes their connections.
    pub(crate) fn turn_away(&self, nodes: &BTreeSet<NodeId>) {
        if *self.removed.read() == *nodes {
            return;
        }
        self.removed.write().clone_from(nodes);
        // A connection being accepted concurrently repeats this check after it registers.
        let accepted: Vec<_> = self.accepted.lock().values().cloned().collect();
        let theirs = accepted.iter().filter(|live| nodes.contains(&live.peer()));
        theirs.for_each(|connection| connection.close());
    }

    /// Closes the dialed and accepted connections that satisfy `condition`. Their links dial again.
    pub(crate) fn disconnect(&self, condition: impl Fn(&Connection) -> bool) {
        let mut connections = Vec::from_iter(self.accepted.lock().values().cloned());
        for peer in self.peers.read().values() {
            let links = [&peer.control, &peer.bulk, &peer.tunnel];
            connections.extend(links.into_iter().filter_map(|link| link.current()));
        }
        connections.retain(|connection| condition(connection));
        connections.iter().for_each(|connection| connection.close());
    }

    /// Returns whether this node's cluster is known to be restored or rescued from `cluster`.
    pub(crate) fn descends_from(&self, cluster: u128) -> bool {
        let theirs = Lineage::with_unknown_parent(cluster);
        self.lineage
            .get()
            .is_some_and(|ours| ours.relation_to(&theirs) == Relation::Descendant)
    }

    /// Marks this node as expelled if `error` reports its removal.
    pub(super) fn expel_if_removed(&self, error: &HandshakeError) {
        match error {
            HandshakeError::LocalNodeRemoved => {}
            HandshakeError::RemovedByOtherCluster(cluster) => {
                self.expelled_by.get_or_init(|| *cluster);
            }
            _ => return,
        }
        self.expelled.send_replace(true);
    }

    /// Records the peer if `error` reports that its release is below the floor.
    pub(super) fn note_old_release(&self, error: &HandshakeError) {
        if let HandshakeError::BelowFloor(peer) = error {
            self.old_peer.send_replace(Some(*peer));
        }
    }

    pub(crate) fn is_removed(&self, node: NodeId) -> bool {
        self.removed.read().contains(&node)
    }

    /// Handles a new connection from a peer: redials the peer at once, and closes links that predate its restart.
    pub(crate) fn on_peer_connected(&self, node: NodeId, incarnation: Incarnation) {
        if let Some(peer) = self.peers.read().get(&node) {
            peer.control.notify_peer_up(incarnation);
            peer.bulk.notify_peer_up(incarnation);
            peer.tunnel.notify_peer_up(incarnation);
        }
    }
}
