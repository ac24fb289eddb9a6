//! The protocol as a state machine: bytes and commands in, events and bytes out.
//!
//! ```text
//!             ┌ phase ─────────────────────────────────────────────────┐
//!   input ──► │ header ► SASL ► header ► open │ receive/* one file for │ ──► events
//!             │                               │ each performative      │
//!             │   sessions ► links            │ fault ► detach, end,   │
//!   host  ──► │                               │         close          │ ──► output
//!             │ command/* accept, grant, send, settle, detach …        │
//!             └────────────────────────────────────────────────────────┘
//! ```
//!
//! The engine does no I/O and never reads the clock; its caller, the host, does both. Clients begin sessions and attach
//! links, the server never does; so both directions use the channel and handle numbers that the client chose.

mod command;
mod config;
mod event;
mod fault;
mod id;
mod link;
mod output;
mod phase;
mod receive;
mod session;
#[cfg(test)]
mod tests;
mod timers;

pub use self::command::{Accept, Gone, SendError};
pub use self::config::EngineConfig;
pub use self::event::{Attaching, Delivery, Event, Opened, Progress, Side};
pub use self::id::{DeliveryId, LinkId, SessionId};
pub use self::link::Outgoing;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use bytes::BytesMut;

use self::output::Output;
use self::phase::Phase;
use self::session::{Events, PeerBegin, Session};
use self::timers::{Due, Timers};

/// The protocol state machine for one connection.
#[derive(Debug)]
pub struct Engine {
    config: Arc<EngineConfig>,
    phase: Phase,
    timers: Timers,
    output: Output,
    events: Events,
    sessions: BTreeMap<u16, Box<Session>>,
    /// Whether a session's state is allocated only when the client first uses it.
    defers_sessions: bool,
    settles_rejections: bool,
    /// The sessions that have begun but have no state yet, by channel.
    deferred_sessions: BTreeMap<u16, (SessionId, PeerBegin)>,
    /// The serial number of the first link, which is the number of sessions that began before it.
    first_link_serial: Option<u32>,
    /// Highest channel that the client accepts.
    peer_channel_max: u16,
    /// The number of links in all sessions.
    links: usize,
    /// The total size of the partially received deliveries on all links, in bytes.
    partial_bytes: usize,
    /// Channels whose incoming window is low.
    low_windows: BTreeSet<u16>,
    next_serial: u32,
    next_tag: u64,
}

impl Engine {
    /// Creates the engine for a new connection.
    pub fn new(config: Arc<EngineConfig>, now: Instant) -> Engine {
        let timers = Timers::start(now, config.idle_timeout, config.handshake_timeout);
        Engine {
            config,
            phase: Phase::START,
            timers,
            output: Output::new(),
            events: VecDeque::new(),
            sessions: BTreeMap::new(),
            defers_sessions: false,
            settles_rejections: true,
            deferred_sessions: BTreeMap::new(),
            first_link_serial: None,
            peer_channel_max: 0,
            links: 0,
            partial_bytes: 0,
            low_windows: BTreeSet::new(),
            next_serial: 0,
            next_tag: 0,
        }
    }

    /// Consumes `input` up to the next event. Returns `None` when more bytes are needed, or when the host first has to
    /// [`authenticate`](Engine::authenticate).
    ///
    /// Call this until it returns `None`, then call [`transmit`](Engine::transmit).
    pub fn poll(&mut self, now: Instant, input: &mut BytesMut) -> Option<Event> {
        loop {
            match self.poll_frame(now, input) {
                Progress::Event(event) => return Some(event),
                Progress::Silent => {}
                Progress::Blocked => return None,
            }
        }
    }

    /// As [`poll`](Engine::poll), but takes one frame at most: a host that shares its thread can
    /// yield between frames that produce no event.
    pub fn poll_frame(&mut self, now: Instant, input: &mut BytesMut) -> Progress {
        if self.events.is_empty() && !self.step(now, input) {
            // Free the spare capacity that is left over from a burst.
            self.events.shrink_to_fit();
            return Progress::Blocked;
        }
        self.events
            .pop_front()
            .map_or(Progress::Silent, Progress::Event)
    }

    /// Returns the bytes to write. Session windows are reopened only here, so a host that stops polling applies
    /// back-pressure to the client.
    pub fn transmit(&mut self, now: Instant) -> BytesMut {
        for channel in std::mem::take(&mut self.low_windows) {
            if let Some(session) = self.sessions.get_mut(&channel)
                && !session.ending
            {
                session.inbound.open();
                session.send_flow(None, &mut self.output);
            }
        }
        let bytes = self.output.take();
        if !bytes.is_empty() {
            self.timers.sent(now);
        }
        bytes
    }

    /// Returns the number of bytes buffered for [`transmit`](Engine::transmit). Hosts use it to limit their output.
    pub fn buffered(&self) -> usize {
        self.output.len()
    }

    /// Returns the number of open sessions.
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// Returns the number of links that are attached, pending, or waiting for the client's detach.
    pub fn links(&self) -> usize {
        self.links
    }

    /// Returns when to call [`on_deadline`](Engine::on_deadline). Any activity may change it.
    pub fn next_deadline(&self) -> Instant {
        self.timers.next()
    }

    /// Sends a heartbeat or ends a timed-out connection, if either is due.
    pub fn on_deadline(&mut self, now: Instant) {
        if self.is_finished() {
            return;
        }
        match self.timers.due(now) {
            Some(Due::Heartbeat) => self.output.heartbeat(),
            Some(Due::Idle) => self.on_idle_timeout(),
            Some(Due::HandshakeTimeout) => self.on_handshake_timeout(),
            None => {}
        }
    }

    /// Returns whether the socket is to be closed once everything is written.
    pub fn is_finished(&self) -> bool {
        matches!(self.phase, Phase::Finished)
    }

    /// Returns the next serial number for a session or link.
    fn serial(&mut self) -> u32 {
        let serial = self.next_serial;
        self.next_serial = serial.wrapping_add(1);
        serial
    }
}
