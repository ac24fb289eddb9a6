//! The per-thread state of a listener, and the draining of its connections.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use ntex::io::IoRef;
use ntex::time::{Millis, sleep};
use ntex::util::BytePages;
use roost_broker::Broker;
use roost_edge::Edge;
use tokio::sync::Notify;

use crate::codec::PacketIo;
use crate::config::MqttConfig;
use crate::ending::Ending;
use crate::metrics::Metrics;
use crate::transport::{Transport, truncate_id};

/// The interval between idle checks. A session that has had no packets for a full interval frees its buffers.
const IDLE_PERIOD: Duration = Duration::from_secs(10);

/// A worker's view of one connection.
pub(super) struct Handle {
    io: IoRef,
    is_stopped: Cell<bool>,
    /// Whether there was traffic since the last idle check.
    is_active: Cell<bool>,
}

/// The state that the connections of one listener share on one thread.
pub(crate) struct Worker {
    pub edge: Edge,
    pub broker: Broker,
    pub metrics: Metrics,
    pub transport: Transport,
    pub handshake_timeout: Duration,
    pub max_receive: u16,
    sessions: RefCell<HashMap<u64, Weak<Handle>>>,
    next_number: Cell<u64>,
    stopping: Cell<bool>,
    emptied: Notify,
}

// === impl Handle ===

impl Handle {
    pub(super) fn new(io: IoRef) -> Rc<Self> {
        Rc::new(Self {
            io,
            is_stopped: Cell::new(false),
            is_active: Cell::new(true),
        })
    }

    pub(super) fn mark_active(&self) {
        self.is_active.set(true);
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.get()
    }

    /// Makes the connection close for a node shutdown, by waking the task that waits for its socket.
    fn stop(&self) {
        self.is_stopped.set(true);
        self.io.notify_dispatcher();
    }

    /// Frees the empty write buffers of an idle connection. ntex otherwise keeps a 4 KiB page each for plaintext and
    /// ciphertext after the first write.
    fn release_if_idle(&self) {
        let release = |pages: &mut BytePages| {
            if pages.is_empty() {
                *pages = BytePages::new(pages.page_size());
            }
        };
        if !self.is_active.replace(false) {
            // This fails only if the connection is closing.
            let _ = self.io.with_write_src(release);
            self.io.with_write_dst(release);
        }
    }
}

// === impl Worker ===

impl Worker {
    /// Creates a worker and spawns its idle check. Must be called on the worker's thread.
    pub(crate) fn start(
        edge: Edge,
        broker: Broker,
        transport: Transport,
        config: &MqttConfig,
    ) -> Rc<Self> {
        let worker = Rc::new(Self {
            edge,
            metrics: Metrics::new(transport.label()),
            transport,
            broker,
            handshake_timeout: config.handshake_timeout,
            max_receive: config.max_receive,
            sessions: RefCell::default(),
            next_number: Cell::new(0),
            stopping: Cell::new(false),
            emptied: Notify::new(),
        });
        let weak = Rc::downgrade(&worker);
        ntex::rt::spawn_detached(async move {
            loop {
                sleep(Millis::from(IDLE_PERIOD)).await;
                let Some(worker) = weak.upgrade() else { return };
                let sessions = worker.sessions.borrow();
                for handle in sessions.values().filter_map(Weak::upgrade) {
                    handle.release_if_idle();
                }
            }
        });
        worker
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.get()
    }

    /// Logs, counts and closes a connection that has sent no valid CONNECT. Always returns `None`.
    pub(crate) async fn refuse<T>(
        &self,
        peer: &str,
        client_id: &str,
        packets: &PacketIo,
        ending: Ending,
    ) -> Option<T> {
        match ending {
            Ending::PeerGone(_) => {
                tracing::debug!(%peer, "connection closed by the client before CONNECT")
            }
            Ending::ReadTimeout => self.refuse_silence(peer),
            _ => {
                self.metrics.refused("Protocol");
                let id = truncate_id(client_id);
                tracing::warn!(%peer, ?id, "connection refused: invalid CONNECT: {ending}");
                packets.refuse_invalid(&ending);
                let _ = packets.io.shutdown().await;
            }
        }
        None
    }

    pub(crate) fn refuse_silence(&self, peer: &str) {
        self.metrics.refused("ConnectTimeout");
        tracing::warn!(%peer, "connection refused: no CONNECT in time");
    }

    /// Registers a session and returns the number by which it can be removed.
    pub(super) fn add(&self, connection: &Rc<Handle>) -> u64 {
        let weak = Rc::downgrade(connection);
        let number = self.next_number.get();
        self.next_number.set(number + 1);
        self.sessions.borrow_mut().insert(number, weak);
        self.metrics.connected();
        if self.stopping.get() {
            connection.stop();
        }
        number
    }

    pub(super) fn remove(&self, number: u64) {
        let mut sessions = self.sessions.borrow_mut();
        sessions.remove(&number);
        if sessions.is_empty() {
            self.emptied.notify_waiters();
        }
    }

    /// Closes the sessions one after the other and waits until all are detached.
    pub(crate) async fn stop(&self) {
        self.stopping.set(true);
        let sessions: Vec<_> = self.sessions.borrow().values().cloned().collect();
        for session in sessions {
            if session.strong_count() == 0 {
                continue;
            }
            let delay = self.edge.drain_delay();
            // The timer's resolution is 16 ms, so several sessions may close at once.
            if !delay.is_zero() {
                sleep(Millis::from(delay)).await;
            }
            if let Some(connection) = session.upgrade() {
                connection.stop();
            }
        }
        loop {
            let emptied = self.emptied.notified();
            if self.sessions.borrow().is_empty() {
                return;
            }
            emptied.await;
        }
    }
}
