//! Handles the client's `begin` frame [2.7.2].

use super::super::event::Event;
use super::super::fault::{Fault, Handled};
use super::super::id::SessionId;
use super::super::phase::Phase;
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
        if self.sessions.len() < self.session_limit {
            self.begin_session(channel, begin);
        } else {
            self.deferred_sessions.insert(channel, begin);
        }
        Ok(())
    }

    /// Sets the number of sessions from which the answer to a `begin` is deferred, and answers those that now fit. A
    /// deferred session takes a few bytes. It begins regardless of the limit if the client sends a frame on it.
    #[doc(hidden)]
    pub fn limit_sessions(&mut self, limit: usize) {
        self.session_limit = limit;
        while self.sessions.len() < limit
            && matches!(self.phase, Phase::Running)
            && let Some((channel, begin)) = self.deferred_sessions.pop_first()
        {
            self.begin_session(channel, begin);
        }
    }

    pub(super) fn begin_session(&mut self, channel: u16, begin: PeerBegin) {
        let serial = self.serial();
        let id = SessionId { channel, serial };
        let session = Session::new(id, begin, self.config.incoming_window);
        let _ = self
            .output
            .frame(channel, &session.begin(self.config.handle_max));
        self.sessions.insert(channel, Box::new(session));
        self.events.push_back(Event::SessionBegun(id));
    }
}
