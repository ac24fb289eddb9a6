//! Decides when the socket of a dropped connection ends.
//!
//! That is at once, unless the client would then give up: before the hub's `open`, or between a C# device's first token
//! and the answer to its attach. Such a connection is served until it is past that point and has fallen silent.

use std::fmt::Display;
use std::time::{Duration, Instant};

use super::attach::address_of;
use super::{Connection, Done};
use crate::address::device_node;
use crate::engine::{Accept, Attaching};
use crate::link::Kind;

/// The longest delay of a drop. It also paces the clients whose SASL exchange gets no answer.
const MAX_DROP_DELAY: Duration = Duration::from_secs(2);
/// Attaches that still wait this long before the latest time of a drop are answered without credit.
const ANSWER_MARGIN: Duration = Duration::from_millis(500);
/// The silence after which a client is assumed to have handled the last answers.
const QUIET_PERIOD: Duration = Duration::from_millis(50);

/// The bounds of the time at which a connection ends.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingDrop {
    earliest: Instant,
    latest: Instant,
}

impl Connection {
    /// Ends the connection as a crash would, once the pending output is written.
    pub(super) fn drop_connection(&mut self, cause: impl Display) {
        if self.pending_drop.is_none() {
            let earliest = Instant::now();
            let latest = earliest + MAX_DROP_DELAY;
            self.pending_drop = Some(PendingDrop { earliest, latest });
            self.token_waits.interrupt.cancel();
            self.set_close_cause(cause);
            self.start_work(async move {
                tokio::time::sleep_until((latest - ANSWER_MARGIN).into()).await;
                Done::Nothing
            });
        }
    }

    /// Restarts the silence that a pending drop waits for.
    pub(super) fn postpone_drop(&mut self) {
        if let Some(pending) = &mut self.pending_drop {
            pending.earliest = pending.latest.min(Instant::now() + QUIET_PERIOD);
        }
    }

    /// Attaches a device's link on a connection that is dropped, if the client would give up without an answer. The link
    /// carries nothing.
    pub(super) fn answer_without_credit(&mut self, mut attaching: Attaching) {
        if self.client.retries_only_tokens()
            && address_of(&attaching).and_then(device_node).is_some()
        {
            let _ = self
                .engine
                .accept(attaching.link, Accept::as_asked(&mut attaching));
            self.postpone_drop();
        }
    }

    /// Answers the waiting attaches once the drop is near.
    pub(super) fn answer_attaches_before_drop(&mut self) {
        if self
            .pending_drop
            .is_some_and(|pending| Instant::now() + ANSWER_MARGIN >= pending.latest)
        {
            let waiting = self
                .devices
                .values_mut()
                .flat_map(|device| std::mem::take(&mut device.waiting));
            for attaching in Vec::from_iter(waiting) {
                self.answer_without_credit(attaching);
            }
        }
    }

    /// Returns whether a device's attach has no answer yet, or is about to arrive.
    fn expects_attach(&self) -> bool {
        // A policy's token does not show whether a device follows.
        let mut kinds = self.links.values().map(|link| &link.kind);
        let follows_policy = self.grants.has_policies()
            && kinds.all(|kind| matches!(kind, Kind::Requests(_) | Kind::Replies(..)));
        follows_policy
            || !self.token_waits.unattached.is_empty()
            || self
                .devices
                .values()
                .any(|device| !device.waiting.is_empty())
    }

    /// Returns when the socket is to end, if the connection is dropped.
    pub(super) fn drop_time(&self) -> Option<Instant> {
        let pending = self.pending_drop?;
        let owes_answer = self.open_gauge.is_none()
            || self.token_waits.retriable > 0
            || self.client.retries_only_tokens() && self.expects_attach();
        Some(if owes_answer {
            pending.latest
        } else {
            pending.earliest
        })
    }
}
