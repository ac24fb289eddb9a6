//! The state of an outgoing connection, which the dialer keeps up.
//!
//! ```text
//!            control: at once            ┌─────────── backoff ◄──────────┐
//!  Idle ──────────────────────► Dialing ─┤ failed                        │
//!   ▲        bulk: when wanted           └► Up(connection) ── broke ──► Down
//!   └───────────────────────── bulk, after the backoff ──────────────────┘
//! ```

use std::sync::Arc;

use roost_model::{Incarnation, NodeId};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::call::CallError;
use super::connection::Connection;
use super::hello::Lane;

/// The outgoing link to one peer on one lane (control, bulk or tunnel).
#[derive(Debug)]
pub(crate) struct Link {
    pub(super) id: u64,
    pub(super) to: NodeId,
    /// Tried in round-robin order.
    pub(super) addresses: Vec<String>,
    pub(super) lane: Lane,
    state: watch::Sender<State>,
    wanted: Notify,
    pub(super) peer_up: Notify,
    pub(super) stop: CancellationToken,
}

#[derive(Debug, Clone)]
pub(super) enum State {
    /// No caller needs the connection yet.
    Idle,
    /// The first attempt is in progress.
    Dialing,
    Up(Arc<Connection>),
    /// The last attempt failed or the connection broke.
    Down,
    Closed,
}

// === impl Link ===

impl Link {
    pub(crate) fn new(
        id: u64,
        to: NodeId,
        addresses: Vec<String>,
        lane: Lane,
        stop: CancellationToken,
    ) -> Link {
        let first = match lane {
            Lane::Control => State::Dialing,
            Lane::Bulk | Lane::Tunnel => State::Idle,
        };
        let state = watch::Sender::new(first);
        let wanted = Notify::new();
        let peer_up = Notify::new();
        Link {
            id,
            to,
            addresses,
            lane,
            state,
            wanted,
            peer_up,
            stop,
        }
    }

    /// Returns the connection. Waits for a first attempt in progress, but fails at once if the peer is known to be
    /// down.
    pub(crate) async fn connection(&self) -> Result<Arc<Connection>, CallError> {
        if let State::Up(connection) = &*self.state.borrow() {
            return Ok(connection.clone());
        }
        let mut state = self.state.subscribe();
        loop {
            match &*state.borrow_and_update() {
                State::Up(connection) => return Ok(connection.clone()),
                State::Down | State::Closed => return Err(CallError::Unreachable),
                State::Idle => self.wanted.notify_one(),
                State::Dialing => {}
            }
            state.changed().await.map_err(|_| CallError::Unreachable)?;
        }
    }

    /// Notes that `incarnation` of the peer is up: skips the backoff, or closes a connection to an older incarnation.
    pub(crate) fn notify_peer_up(&self, incarnation: Incarnation) {
        match &*self.state.borrow() {
            State::Up(connection) if connection.incarnation() < incarnation => connection.close(),
            State::Down => self.peer_up.notify_one(),
            _ => {}
        }
    }

    /// Closes the link permanently.
    pub(crate) fn close(&self) {
        self.stop.cancel();
        let last = self.state.send_replace(State::Closed);
        if let State::Up(connection) = last {
            connection.close();
        }
    }

    /// Returns the connection if the link is up.
    pub(crate) fn current(&self) -> Option<Arc<Connection>> {
        match &*self.state.borrow() {
            State::Up(connection) => Some(connection.clone()),
            _ => None,
        }
    }

    /// Waits until a caller needs the link. Returns false if it was closed.
    pub(super) async fn wait_until_wanted(&self) -> bool {
        if !self.set(State::Idle) {
            return false;
        }
        self.wanted.notified().await;
        self.set(State::Dialing)
    }

    /// Sets the state. Returns false if it is [`State::Closed`], which is final.
    pub(super) fn set(&self, state: State) -> bool {
        self.state.send_if_modified(|current| {
            let open = !matches!(current, State::Closed);
            if open {
                *current = state;
            }
            open
        })
    }
}
