//! Carries devices through states that pass: a missing leader, a rate limit, a node that stops.
//!
//! A token or an attach that meets such a state gets no answer until it is over. If that takes too long, the connection
//! is dropped: TCP ends with neither an AMQP `close` nor TLS's `close_notify`, as if the node had crashed. That is the
//! only ending after which every SDK reconnects with its subscriptions. A connection that several devices share is not
//! dropped while their leader is merely busy.
//!
//! A site that is not the hub's primary lets no token wait. It drops every connection, so that the client looks the
//! hub's name up again.

use std::collections::{HashMap, HashSet};
use std::pin::pin;
use std::time::Duration;

use roost_edge::{Edge, Refusal};
use roost_model::{ErrorCode, Identity, SasToken, Timestamp};
use tokio_util::sync::CancellationToken;

use super::{Connection, Done};
use crate::link::device::Device;
use crate::metrics;

/// How long a device's token and attach may together wait for a leader. The Java SDK forgets its subscriptions if an
/// attempt to reconnect takes 60 s.
pub(super) const LEADER_TIMEOUT: Duration = Duration::from_secs(40);
/// The least time that an attach is given, however long its token has waited. It exceeds one wait for the rate limit.
const MIN_ATTACH_TIMEOUT: Duration = Duration::from_secs(6);
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The hub is responsible for a token that expires during a wait or pause of at least this length.
pub(super) const MIN_DELAY: Duration = Duration::from_secs(1);
/// With this many tokens in verification, a client may have no credit left to send a renewal.
const MIN_BLOCKING_TOKENS: usize = 16;

/// The device tokens of a connection that are being verified, or have had to wait.
#[derive(Debug, Default)]
pub(super) struct TokenWaits {
    /// The number of tokens in verification, by the identity that they claim.
    pending: HashMap<Identity, usize>,
    /// How long the stored token of a device without a session has waited.
    waited: HashMap<Identity, Duration>,
    /// The devices whose retriable token was accepted, and whose first attach has not arrived.
    pub(super) unattached: HashSet<Identity>,
    /// The number of tokens in verification that the client would retry.
    pub(super) retriable: usize,
    /// Ends their verification when the connection is dropped.
    pub(super) interrupt: CancellationToken,
}

// === impl TokenWaits ===

impl TokenWaits {
    pub(super) fn begin(&mut self, identity: Identity) {
        *self.pending.entry(identity).or_default() += 1;
    }

    pub(super) fn end(&mut self, identity: &Identity) {
        if let Some(count) = self.pending.get_mut(identity) {
            *count -= 1;
            if *count == 0 {
                self.pending.remove(identity);
            }
        }
    }

    /// Returns the identities whose tokens are being verified.
    pub(super) fn pending(&self) -> impl Iterator<Item = &Identity> {
        self.pending.keys()
    }

    /// Records a wait that counts against the device's attach.
    pub(super) fn record(&mut self, identity: &Identity, waited: Duration) {
        if waited >= MIN_DELAY {
            self.waited.insert(identity.clone(), waited);
        } else {
            self.waited.remove(identity);
        }
    }

    /// Removes and returns the recorded wait of a device's token.
    pub(super) fn take(&mut self, identity: &Identity) -> Duration {
        self.unattached.remove(identity);
        self.waited.remove(identity).unwrap_or_default()
    }
}

// === impl Connection ===

impl Connection {
    /// Drops the connection because the client cannot wait any longer for `refusal` to pass.
    pub(super) fn give_up_waiting(&mut self, refusal: &Refusal) {
        if self.pending_drop.is_none() {
            let peer = &self.peer;
            tracing::info!(hub = self.hub_label(), %peer, "connection dropped, so that the client tries again: {refusal}");
            metrics::dropped();
        }
        self.drop_connection(refusal);
    }

    /// Drops the connection as soon as this site is not the primary of the hub of `edge`.
    pub(super) fn drop_at_failover(&self, edge: Edge) {
        self.start_work(async move { Done::NotPrimary(edge.left_primary().await) });
    }

    /// Drops the connection and returns `true` if this site is not the hub's primary. The client must get no other
    /// answer, because that could look final.
    pub(super) fn drops_unless_primary(&mut self) -> bool {
        let Err(refusal) = self.edge.check_primary() else {
            return false;
        };
        self.give_up_waiting(&refusal);
        true
    }

    /// Like [`Self::drops_unless_primary`], before a token has named the hub. Does nothing if the token may still name
    /// a hub that this site serves.
    ///
    /// Event Hubs for Rust can keep a dead session for good if one open connection after another is dropped. The C#
    /// device SDK, which gives up if a connection ends before `open`, does not use SASL.
    pub(super) fn drops_before_open(&mut self) -> bool {
        let is_refused = |edge: &Edge| edge.check_primary().is_err();
        is_refused(&self.edge)
            && (self.edge.named_exclusively(&self.host).is_some()
                || self.edge.all_hubs().iter().all(is_refused))
            && self.drops_unless_primary()
    }

    /// Drops the connection and returns `true` if the client would not recover from links that end with `refusal`.
    pub(super) fn drops_instead_of_detaching(&mut self, refusal: &Refusal) -> bool {
        let drops = refusal.cause().is_transient() && self.client.needs_drop_instead_of_detach();
        if drops {
            self.give_up_waiting(refusal);
        }
        drops || self.drops_unless_primary()
    }

    /// Returns a check of whether `identity` waits for a busy leader on a connection that others share. Dropping that
    /// connection would disconnect them, and add to the load.
    pub(super) fn is_queued_beside_others(&self, identity: &Identity) -> impl Fn() -> bool + use<> {
        let mut users = self.devices.keys().chain(self.token_waits.pending());
        let shared = users
            .any(|user| user != identity)
            .then(|| (self.edge.clone(), identity.clone()));
        move || {
            shared
                .as_ref()
                .is_some_and(|(edge, identity)| edge.is_admitting(identity))
        }
    }

    /// Returns whether the hub may have kept a device from renewing its token.
    pub(super) fn is_renewal_delayed(&self, identity: &Identity, device: &Device) -> bool {
        let pending = &self.token_waits.pending;
        let newest_policy_token = device
            .policy_token
            .as_ref()
            .and_then(|token| self.grants.policy_token(&token.scope));
        pending.contains_key(identity)
            || pending.len() >= MIN_BLOCKING_TOKENS
            || newest_policy_token.is_some_and(|token| token.expires_at > self.edge.now())
            || self.was_paused()
    }

    /// Returns whether the node has just been paused, so that it reads its sockets late.
    pub(super) fn was_paused(&self) -> bool {
        self.edge.recent_pause() >= MIN_DELAY
    }

    /// Returns the time from which the hub refuses a token.
    pub(super) fn expiry_of(&self, token: &str) -> Option<Timestamp> {
        let expires_at = SasToken::parse(token).ok()?.expires_at();
        Some(expires_at.saturating_add(self.edge.token_clock_skew()))
    }
}

/// Runs a step of an attach whose device has already waited `waited` for a leader.
///
/// # Errors
/// 503001 if the device's time runs out first, once `is_queued` returns `false`.
pub(super) async fn within_leader_timeout<T>(
    waited: Duration,
    is_queued: impl Fn() -> bool,
    step: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    let mut step = pin!(step);
    let mut timeout = LEADER_TIMEOUT
        .saturating_sub(waited)
        .max(MIN_ATTACH_TIMEOUT);
    loop {
        match tokio::time::timeout(timeout, &mut step).await {
            Ok(result) => return result,
            Err(_) if is_queued() => timeout = RETRY_INTERVAL,
            Err(_) => return Err(no_leader()),
        }
    }
}

fn no_leader() -> Refusal {
    let seconds = LEADER_TIMEOUT.as_secs();
    let reason = format!("the device's partition has had no leader for {seconds} s");
    Refusal::new(ErrorCode::ServiceUnavailable, reason)
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Runs a step of 100 s whose queue advances for `advancing`. Returns whether it finished, and the seconds it took.
    async fn wait(advancing: Duration) -> (bool, u64) {
        let started_at = Instant::now();
        let step = async {
            sleep(Duration::from_secs(100)).await;
            Ok(())
        };
        let is_queued = || started_at.elapsed() < advancing;
        let result = within_leader_timeout(Duration::ZERO, is_queued, step).await;
        (result.is_ok(), started_at.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_step_outlasts_the_timeout_only_while_its_queue_advances() {
        assert_eq!(wait(Duration::ZERO).await, (false, 40));
        assert_eq!(wait(Duration::from_secs(70)).await, (false, 70));
        assert_eq!(wait(Duration::MAX).await, (true, 100));
    }
}
