//! Dials the links to peers, and dials again when they break.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use roost_model::{NodeId, exponential_backoff};
use tokio::time::{Instant, sleep};

use super::connection::Connection;
use super::core::{Core, Peer};
use super::handshake::{Established, HandshakeError};
use super::hello::Lane;
use super::link::{Link, State};
use super::metrics;
use super::reader::{self, Ended};

/// How long after a peer's clean shutdown its absence is not logged.
const RESTART_GRACE: Duration = Duration::from_secs(60);

/// Starts dialing a peer.
pub(super) fn dial(core: &Arc<Core>, node: NodeId, addresses: &[String]) -> Peer {
    let link = |lane| {
        let id = core.next_link.fetch_add(1, Ordering::Relaxed);
        let link = Link::new(id, node, addresses.to_vec(), lane, core.stop.child_token());
        let link = Arc::new(link);
        core.tasks.spawn(link.clone().run(core.clone()));
        link
    };
    Peer {
        control: link(Lane::Control),
        bulk: link(Lane::Bulk),
        tunnel: link(Lane::Tunnel),
    }
}

impl Link {
    /// Dials until the link is closed.
    async fn run(self: Arc<Self>, core: Arc<Core>) {
        let stopped = self.stop.clone();
        stopped
            .run_until_cancelled(self.reconnect_loop(&core))
            .await;
        self.close();
        core.link_registry.down(self.to, self.id);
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
            if self.lane != Lane::Control && !self.wait_until_wanted().await {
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
                    core.note_old_release(&error);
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

    /// Runs the connection and returns why it ended, or `None` if the link was already closed.
    async fn serve(&self, core: &Core, established: Established) -> Option<Ended> {
        let Established { io, decoder, hello } = established;
        let options = &core.options;
        let connection = Connection::new(&hello, options, core.receive_window());
        if !self.set(State::Up(connection.clone())) {
            return None;
        }
        let control = self.lane == Lane::Control;
        if control {
            core.link_registry.up(
                self.to,
                self.id,
                hello.incarnation,
                hello.identity.newest_level,
            );
        }
        tracing::info!(
            peer = %self.to, incarnation = %hello.incarnation, lane = self.lane.name(), "link up"
        );
        let ended = reader::run(&connection, None, io, decoder, options, &core.lateness).await;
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
