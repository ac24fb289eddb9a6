//! Handles the client's `begin` frame [2.7.2].

use super::super::event::Event;
use super::super::fault::{Fault, Handled};
use super::super::id::SessionId;
use super::super::session::{PeerBegin, Session};
use crate::codec::performative::{Begin, condition};
use crate::engine::Engine;

impl Engine {
    pub(super) fn receive_begin(&mut self, channel: u16, begin: &Begin) -> Handled {
        if self.sessions.contains_key(&channel) || self.deferred_sessions.contains_key(&channel) {
            let description = format!("channel {channel} already has a session");
            return Err(Fault::connection(condition::ILLEGAL_STATE, description));
        }
        if begin.remote_channel.is_some() {
            let description = "unexpected remote-channel: the server does not begin sessions";
            return Err(Fault::connection(condition::ILLEGAL_STATE, description));
        }
        if channel > self.peer_channel_max {
            let description = "the session's channel exceeds the client's own channel-max";
            return Err(Fault::connection(condition::NOT_ALLOWED, description));
        }
        let begin = PeerBegin {
            next_outgoing_id: begin.next_outgoing_id,
            incoming_window: begin.incoming_window,
            handle_max: begin.handle_max,
        };
        let serial = self.serial();
        let id = SessionId { channel, serial };
        // Always answer at once: a client may wait for this before it authenticates.
        let answer =
            Session::new(id, begin, self.config.incoming_window).begin(self.config.handle_max);
        let _ = self.output.frame(channel, &answer);
        if self.defers_sessions {
            self.deferred_sessions.insert(channel, (id, begin));
        } else {
            self.allocate_session(id, begin);
        }
        Ok(())
    }

    /// Makes a session take only a few bytes until the client sends a frame on it. Only then is it reported and counted.
    pub(crate) fn with_deferred_sessions(mut self) -> Engine {
        self.defers_sessions = true;
        self
    }

    /// Returns how many sessions began before the connection's first attach, or 0 if `session` is not among them.
    pub(crate) fn initial_sessions_with(&self, session: SessionId) -> u32 {
        self.first_link_serial
            .filter(|first| session.serial < *first)
            .unwrap_or(0)
    }

    pub(super) fn allocate_session(&mut self, id: SessionId, begin: PeerBegin) {
        let session = Session::new(id, begin, self.config.incoming_window);
        self.sessions.insert(id.channel, Box::new(session));
        self.events.push_back(Event::SessionBegun(id));
    }
}
