//! An outgoing connection that reconnects automatically.
//!
//! ```text
//!            control: at once            ┌─────────── backoff ◄──────────┐
//!  Idle ──────────────────────► Dialing ─┤ failed                        │
//!   ▲        bulk: when wanted           └► Up(connection) ── broke ──► Down
//!   └───────────────────────── bulk, after the backoff ──────────────────┘
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use roost_model::{Incarnation, Level, NodeId, exponential_backoff};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::call::CallError;
use super::connection::Connection;
use super::core::Core;
use super::handshake::{Established, HandshakeError};
use super::hello::LinkLane;
use super::metrics;
use super::reader::{self, Ended};

/// How long after a peer's clean shutdown its absence is not logged.
const RESTART_GRACE: Duration = Duration::from_secs(60);

/// The outgoing link to one peer on one lane (control, bulk or tunnel).
#[derive(Debug)]
pub(crate) struct Link {
    id: u64,
    to: NodeId,
    /// Tried in round-robin order.
    addresses: Vec<String>,
    lane: LinkLane,
    state: watch::Sender<State>,
    wanted: Notify,
    peer_up: Notify,
    stop: CancellationToken,
}

#[derive(Debug, Clone)]
enum State {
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
        lane: LinkLane,
        stop: CancellationToken,
    ) -> Link {
        let first = match lane {
            LinkLane::Control => State::Dialing,
            LinkLane::Bulk | LinkLane::Tunnel => State::Idle,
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

    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    pub(crate) fn to(&self) -> NodeId {
        self.to
    }

    pub(crate) fn addresses(&self) -> &[String] {
        &self.addresses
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

    /// Dials until the link is closed.
    pub(crate) async fn run(self: Arc<Self>, core: Arc<Core>) {
        let stopped = self.stop.clone();
        stopped
            .run_until_cancelled(self.reconnect_loop(&core))
            .await;
        self.close();
        core.link_registry.down(self.to, self.id);
    }

    /// Returns the connection if the link is up.
    pub(crate) fn current(&self) -> Option<Arc<Connection>> {
        match &*self.state.borrow() {
            State::Up(connection) => Some(connection.clone()),
            _ => None,
        }
    }

    async fn reconnect_loop(&self, core: &Arc<Core>) {
        let options = &core.options;
        let seed = options
            .seed
            .map_or_else(rand::random, |seed| seed ^ self.id);
        let mut random = StdRng::seed_from_u64(seed);
        let mut retries = 0;
        let mut failures = BTreeMap::new();
        let mut peer_closed_at = None;
        let mut addresses = self.addresses.iter().map(String::as_str).cycle();
        let mut address = addresses.next().unwrap_or_default();
        loop {
            if self.lane != LinkLane::Control && !self.wait_until_wanted().await {
                return;
            }
            if *core.suspended.borrow() {
                self.set(State::Down);
                // The sender is part of `core`, so this cannot fail.
                let _ = core
                    .suspended
                    .subscribe()
                    .wait_for(|suspended| !suspended)
                    .await;
            }
            match core.initiate_handshake(self.to, address, self.lane).await {
                Ok(established) => {
                    failures.clear();
                    let since = Instant::now();
                    let ended = self.serve(core, established).await;
                    peer_closed_at = matches!(ended, Some(Ended::ByPeer)).then(Instant::now);
                    // A peer that accepts only to close must not be dialed in a tight loop.
                    if since.elapsed() > options.backoff_longest {
                        retries = 0;
                    }
                }
                Err(error) => {
                    metrics::dial_failed();
                    let is_restarting = peer_closed_at
                        .is_some_and(|peer_closed_at| peer_closed_at.elapsed() < RESTART_GRACE);
                    if !(is_restarting && error.is_peer_down()) {
                        self.log_failure(address, &error, &mut failures);
                    }
                    core.expel_if_removed(&error);
                    address = addresses.next().unwrap_or_default();
                    self.set(State::Down);
                }
            }
            let backoff =
                exponential_backoff(options.backoff_first, options.backoff_longest, retries);
            retries = retries.saturating_add(1);
            // Jitter keeps nodes from reconnecting in lockstep.
            let delay = backoff.mul_f64(random.random_range(0.5..=1.0));
            tokio::select! {
                () = sleep(delay) => {}
                () = self.peer_up.notified() => retries = 0,
            }
        }
    }

    /// Waits until a caller needs the link. Returns false if it was closed.
    async fn wait_until_wanted(&self) -> bool {
        if !self.set(State::Idle) {
            return false;
        }
        self.wanted.notified().await;
        self.set(State::Dialing)
    }

    /// Sets the state. Returns false if it is [`State::Closed`], which is final.
    fn set(&self, state: State) -> bool {
        self.state.send_if_modified(|current| {
            let open = !matches!(current, State::Closed);
            if open {
                *current = state;
            }
            open
        })
    }

    /// Runs the connection and returns why it ended, or `None` if the link was already closed.
    async fn serve(&self, core: &Core, established: Established) -> Option<Ended> {
        let Established { io, decoder, hello } = established;
        let options = &core.options;
        let connection = Connection::new(&hello, options, core.receive_window(), None);
        if !self.set(State::Up(connection.clone())) {
            return None;
        }
        let control = self.lane == LinkLane::Control;
        if control {
            let release = hello.identity.as_ref();
            let newest_level = release.map_or(Level::FIRST, |release| release.newest_level);
            core.link_registry
                .up(self.to, self.id, hello.incarnation, newest_level);
        }
        tracing::info!(
            peer = %self.to, incarnation = %hello.incarnation, lane = self.lane.name(), "link up"
        );
        let ended = reader::run(
            &connection,
            io,
            decoder,
            options.ping_every,
            options.dead_after,
            &core.lateness,
        )
        .await;
        self.set(State::Down);
        if control {
            core.link_registry.down(self.to, self.id);
        }
        let lane = self.lane.name();
        match &ended {
            Ended::ByPeer => {
                tracing::info!(peer = %self.to, lane, "the node is stopping; link closed")
            }
            Ended::Locally => tracing::info!(peer = %self.to, lane, "link closed by this node"),
            _ => tracing::warn!(peer = %self.to, lane, reason = %ended, "link down"),
        }
        Some(ended)
    }

    /// Logs a dial error unless it repeats the last one for this address.
    fn log_failure<'a>(
        &self,
        address: &'a str,
        error: &HandshakeError,
        logged: &mut BTreeMap<&'a str, String>,
    ) {
        let error = error.to_string();
        if logged.get(address) != Some(&error) {
            tracing::warn!(
                peer = %self.to, address, lane = self.lane.name(), error,
                "cannot connect; retrying"
            );
            logged.insert(address, error);
        }
    }
}
