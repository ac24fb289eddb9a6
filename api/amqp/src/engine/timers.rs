//! Timeouts and heartbeats.

use std::time::{Duration, Instant};

use crate::limits;

/// The deadlines of a connection. The caller supplies the current time.
#[derive(Debug)]
pub(super) struct Timers {
    last_received: Instant,
    last_sent: Instant,
    /// How long the peer may stay silent.
    idle_timeout: Duration,
    /// The heartbeat interval: half of the peer's idle timeout [2.4.5].
    heartbeat: Option<Duration>,
    /// The deadline for the handshake or for the peer's close.
    handshake_deadline: Option<Instant>,
}

/// The action that is due at a deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Due {
    /// An empty frame must be sent to keep the connection alive.
    Heartbeat,
    /// The peer has been silent for too long.
    Idle,
    /// The opening or closing handshake has timed out.
    HandshakeTimeout,
}

impl Timers {
    pub(super) fn start(now: Instant, idle_timeout: Duration, handshake: Duration) -> Timers {
        Timers {
            last_received: now,
            last_sent: now,
            idle_timeout,
            heartbeat: None,
            handshake_deadline: Some(now + handshake),
        }
    }

    /// Cancels the handshake deadline and starts heartbeats if the peer needs them.
    pub(super) fn opened(&mut self, peer_idle_timeout: Option<Duration>) {
        self.heartbeat = peer_idle_timeout.map(|timeout| timeout / 2);
        self.handshake_deadline = None;
    }

    /// Starts the timeout for the peer's close.
    pub(super) fn closing(&mut self, now: Instant) {
        self.handshake_deadline = Some(now + limits::CLOSE_TIMEOUT);
    }

    pub(super) fn received(&mut self, now: Instant) {
        self.last_received = now;
    }

    pub(super) fn sent(&mut self, now: Instant) {
        self.last_sent = now;
    }

    /// Returns the earliest deadline.
    pub(super) fn next(&self) -> Instant {
        let idle = self.last_received + self.idle_timeout;
        let heartbeat = self.heartbeat.map(|interval| self.last_sent + interval);
        [heartbeat, self.handshake_deadline]
            .into_iter()
            .flatten()
            .fold(idle, Instant::min)
    }

    /// Returns the action that is due. Timeouts take precedence over heartbeats.
    pub(super) fn due(&self, now: Instant) -> Option<Due> {
        if self
            .handshake_deadline
            .is_some_and(|handshake_deadline| now >= handshake_deadline)
        {
            return Some(Due::HandshakeTimeout);
        }
        if now >= self.last_received + self.idle_timeout {
            return Some(Due::Idle);
        }
        self.heartbeat
            .is_some_and(|interval| now >= self.last_sent + interval)
            .then_some(Due::Heartbeat)
    }
}
