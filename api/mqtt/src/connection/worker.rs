//! The per-thread state of a listener, and the draining of its connections.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use ntex::time::{Millis, sleep};
use roost_broker::Broker;
use roost_edge::Edge;
use tokio::sync::Notify;

use crate::config::MqttConfig;
use crate::metrics::Metrics;
use crate::transport::Transport;

/// The interval between idle checks. A session that has had no packets for a full interval frees its buffers.
const IDLE_PERIOD: Duration = Duration::from_secs(10);

/// The operations that a worker performs on a connection of any dialect.
pub(crate) trait WorkerConnection {
    /// Closes the connection for a node shutdown.
    fn stop(&self);

    /// Frees the connection's write buffers if it has been idle since the last call.
    fn release_if_idle(&self);
}

/// The state that the connections of one listener share on one thread.
pub(crate) struct Worker {
    pub edge: Edge,
    pub broker: Broker,
    pub metrics: Metrics,
    pub transport: Transport,
    pub handshake_timeout: Duration,
    pub max_receive: u16,
    sessions: RefCell<HashMap<u64, Weak<dyn WorkerConnection>>>,
    next_number: Cell<u64>,
    stopping: Cell<bool>,
    emptied: Notify,
}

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
                worker
                    .connections()
                    .for_each(|connection| connection.release_if_idle());
            }
        });
        worker
    }

    fn connections(&self) -> impl Iterator<Item = Rc<dyn WorkerConnection>> {
        let connections: Vec<_> = self
            .sessions
            .borrow()
            .values()
            .filter_map(Weak::upgrade)
            .collect();
        connections.into_iter()
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.get()
    }

    /// Registers a session and returns the number by which it can be removed.
    pub(crate) fn add<C: WorkerConnection + 'static>(&self, connection: &Rc<C>) -> u64 {
        let weak: Weak<C> = Rc::downgrade(connection);
        let number = self.next_number.get();
        self.next_number.set(number + 1);
        self.sessions.borrow_mut().insert(number, weak);
        self.metrics.connected();
        if self.stopping.get() {
            connection.stop();
        }
        number
    }

    pub(crate) fn remove(&self, number: u64) {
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
