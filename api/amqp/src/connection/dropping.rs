//! Decides when the socket of a dropped connection ends.
//!
//! That is at once, unless the client would then give up: before the hub's `open`, or while a token that it would retry
//! has no answer. Such a connection is served until it is past that point and has fallen silent.

use std::fmt::Display;
use std::time::{Duration, Instant};

use super::Connection;

/// The longest delay of a drop. It also paces the clients whose SASL exchange gets no answer.
const MAX_DROP_DELAY: Duration = Duration::from_secs(2);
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
        }
    }

    /// Restarts the silence that a pending drop waits for.
    pub(super) fn postpone_drop(&mut self) {
        if let Some(pending) = &mut self.pending_drop {
            pending.earliest = pending.latest.min(Instant::now() + QUIET_PERIOD);
        }
    }

    /// Returns when the socket is to end, if the connection is dropped.
    pub(super) fn drop_time(&self) -> Option<Instant> {
        let pending = self.pending_drop?;
        let owes_answer = self.open_gauge.is_none() || self.token_waits.retriable > 0;
        Some(if owes_answer {
            pending.latest
        } else {
            pending.earliest
        })
    }
}
