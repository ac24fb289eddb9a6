//! A simulated network whose paths can be delayed or blocked.
//!
//! The bytes of a connection arrive in order, as with TCP, but there is no ordering between connections. On a
//! blocked path bytes wait, as they do while TCP retransmits them, and neither end gets an error. When a node exits,
//! its connections are reset. After a power cut they silently stop delivering instead.

mod wire;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::io;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use roost_cluster::transport::{Credential, Incoming, PeerStream, Transport, TransportError};
use roost_model::NodeId;
use tokio::sync::{mpsc, oneshot};

use self::wire::Wire;
use super::random::Random;

/// The maximum number of connections waiting to be accepted; more are refused.
const BACKLOG: usize = 256;
/// The maximum delay on a healthy path, in milliseconds.
const DEFAULT_DELAY_MILLIS: u64 = 3;

/// The network that all nodes of a world share. Cheap to clone.
#[derive(Clone)]
pub(super) struct SimNetwork {
    state: Arc<Mutex<State>>,
}

/// One node's transport on the simulated network.
pub(super) struct SimTransport {
    network: SimNetwork,
    node: NodeId,
    accepted: tokio::sync::Mutex<mpsc::Receiver<PeerStream>>,
}

struct State {
    paths: Paths,
    listeners: BTreeMap<NodeId, mpsc::Sender<PeerStream>>,
    dials: VecDeque<Dial>,
    wires: Vec<Arc<Wire>>,
}

/// The conditions of the paths, each from one node to another.
struct Paths {
    random: Random,
    /// Paths that deliver nothing.
    blocked: BTreeSet<(NodeId, NodeId)>,
    /// The maximum delay of each slowed path, in milliseconds.
    slow: BTreeMap<(NodeId, NodeId), u64>,
}

/// A pending attempt to connect.
struct Dial {
    from: NodeId,
    to: NodeId,
    reply: oneshot::Sender<io::Result<PeerStream>>,
}

// === impl SimNetwork ===

impl SimNetwork {
    /// An empty network with all paths open.
    pub(super) fn new(random: Random) -> SimNetwork {
        let paths = Paths {
            random,
            blocked: BTreeSet::new(),
            slow: BTreeMap::new(),
        };
        let state = State {
            paths,
            listeners: BTreeMap::new(),
            dials: VecDeque::new(),
            wires: Vec::new(),
        };
        SimNetwork {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Registers a listener for `node` and returns the node's transport.
    pub(super) fn bind(&self, node: NodeId) -> SimTransport {
        let (sender, receiver) = mpsc::channel(BACKLOG);
        self.state.lock().listeners.insert(node, sender);
        SimTransport {
            network: self.clone(),
            node,
            accepted: tokio::sync::Mutex::new(receiver),
        }
    }

    /// Blocks or unblocks the path from one node to another.
    pub(super) fn block(&self, from: NodeId, to: NodeId, blocked: bool) {
        let mut state = self.state.lock();
        if blocked {
            state.paths.blocked.insert((from, to));
        } else {
            state.paths.blocked.remove(&(from, to));
        }
    }

    /// Delays data from one node to another by up to `longest` milliseconds. `None` restores the default.
    pub(super) fn slow_down(&self, from: NodeId, to: NodeId, longest: Option<u64>) {
        let mut state = self.state.lock();
        match longest {
            Some(longest) => state.paths.slow.insert((from, to), longest),
            None => state.paths.slow.remove(&(from, to)),
        };
    }

    /// Whether some path from or to a node is blocked or slow.
    pub(super) fn is_disturbed(&self, node: NodeId) -> bool {
        let paths = &self.state.lock().paths;
        let mut disturbed = paths.blocked.iter().chain(paths.slow.keys());
        disturbed.any(|(from, to)| *from == node || *to == node)
    }

    /// Unblocks every path and restores the default delay.
    pub(super) fn heal(&self) {
        let mut state = self.state.lock();
        state.paths.blocked.clear();
        state.paths.slow.clear();
    }

    /// Resets both ends of the connections that `from` opened to `to`. Connections opened by `to` are unaffected.
    pub(super) fn reset_connection(&self, from: NodeId, to: NodeId) {
        let state = self.state.lock();
        let wires = state.wires.iter().filter(|wire| wire.connects(from, to));
        wires.for_each(|wire| wire.reset_connection());
    }

    /// Removes a node that has exited. Its connections are reset if `reset`, and go silent otherwise.
    pub(super) fn leave(&self, node: NodeId, reset: bool) {
        let mut state = self.state.lock();
        state.listeners.remove(&node);
        for wire in state.wires.iter().filter(|wire| wire.has_endpoint(node)) {
            if reset {
                wire.reset_connection();
            } else {
                wire.fall_silent();
            }
        }
    }

    /// Delivers everything that is due by `now`.
    pub(super) fn deliver(&self, now: u64) {
        let mut state = self.state.lock();
        let state = &mut *state;
        for dial in std::mem::take(&mut state.dials) {
            state.connect(dial);
        }
        state.wires.retain(|wire| !Wire::is_closed(wire));
        for wire in &state.wires {
            wire.deliver(now, &mut state.paths);
        }
    }
}

impl fmt::Debug for SimNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimNetwork").finish_non_exhaustive()
    }
}

// === impl Paths ===

impl Paths {
    fn are_blocked(&self, from: NodeId, to: NodeId) -> bool {
        self.blocked.contains(&(from, to))
    }

    fn delay(&mut self, from: NodeId, to: NodeId) -> u64 {
        let longest = self.slow.get(&(from, to)).copied();
        self.random
            .between(0, longest.unwrap_or(DEFAULT_DELAY_MILLIS))
    }
}

// === impl State ===

impl State {
    /// Completes a connection attempt, or keeps it pending while the path is blocked. The dialer has its own timeout.
    fn connect(&mut self, dial: Dial) {
        let from = dial.from;
        let to = dial.to;
        let blocked = self.paths.are_blocked(from, to) || self.paths.are_blocked(to, from);
        if dial.reply.is_closed() {
            return;
        }
        if blocked {
            self.dials.push_back(dial);
            return;
        }
        // A stream whose dialer has given up is closed by being dropped.
        let _ = dial.reply.send(self.connected(from, to));
    }

    fn connected(&mut self, from: NodeId, to: NodeId) -> io::Result<PeerStream> {
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let listener = self.listeners.get(&to).ok_or_else(refused)?;
        let permit = listener.try_reserve().map_err(|_| refused())?;
        let wire = Arc::new(Wire::new(from, to));
        let stream = |side, peer| {
            let end = Wire::end(&wire, side);
            PeerStream::new(end, Credential::Node(peer), format!("sim:{peer}"))
        };
        permit.send(stream(1, from));
        let near = stream(0, to);
        self.wires.push(wire);
        Ok(near)
    }
}

// === impl SimTransport ===

impl Transport for SimTransport {
    fn dial<'a>(
        &'a self,
        to: NodeId,
        _address: &'a str,
    ) -> BoxFuture<'a, Result<PeerStream, TransportError>> {
        let (reply, connected) = oneshot::channel();
        let from = self.node;
        let dial = Dial { from, to, reply };
        self.network.state.lock().dials.push_back(dial);
        async move { Ok(connected.await.map_err(|_| TransportError::Closed)??) }.boxed()
    }

    fn accept(&self) -> BoxFuture<'_, Result<Incoming, TransportError>> {
        async move {
            let next = self.accepted.lock().await.recv().await;
            let stream = next.ok_or(TransportError::Closed)?;
            Ok(async move { Ok(stream) }.boxed())
        }
        .boxed()
    }
}

impl fmt::Debug for SimTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimTransport")
            .field("node", &self.node)
            .finish_non_exhaustive()
    }
}
