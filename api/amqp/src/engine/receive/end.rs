//! Handles the client's `end` frame [2.7.8], and server-initiated session ends.

use super::super::event::Event;
use super::super::link::LinkState;
use super::super::session::{Events, Session};
use crate::codec::performative::{AmqpError, End};
use crate::engine::{Engine, SessionId};

impl Engine {
    pub(super) fn receive_end(&mut self, channel: u16, end: End) {
        let Some(session) = self.sessions.remove(&channel) else {
            return;
        };
        report_detached_links(&session, &mut self.events);
        self.release_links(&session);
        let _ = self.output.frame(channel, &End { error: None });
        let session = session.id;
        let error = end.error;
        self.events.push_back(Event::Ended { session, error });
    }

    /// Returns whether this side has ended a session, and awaits the client's `end`.
    pub(crate) fn is_ending(&self, id: SessionId) -> bool {
        let session = self.sessions.get(&id.channel);
        session.is_some_and(|session| session.id == id && session.ending)
    }

    /// Ends a session with `error` and notifies the host.
    pub(in crate::engine) fn fail_session(&mut self, channel: u16, error: AmqpError) {
        let Some(session) = self
            .sessions
            .get(&channel)
            .filter(|session| !session.ending)
        else {
            return;
        };
        let id = session.id;
        report_detached_links(session, &mut self.events);
        self.end_session(channel, Some(error.clone()));
        let session = id;
        let error = Some(error);
        self.events.push_back(Event::Ended { session, error });
    }

    /// Writes our `end` frame. The session remains until the client ends it too.
    pub(in crate::engine) fn end_session(&mut self, channel: u16, error: Option<AmqpError>) {
        self.output
            .closing_frame(channel, error, |error| End { error });
        if let Some(mut session) = self.sessions.remove(&channel) {
            self.release_links(&session);
            session.release_state();
            self.sessions.insert(channel, session);
        }
    }

    fn release_links(&mut self, session: &Session) {
        self.links -= session.links.len();
        self.partial_bytes -= session
            .links
            .values()
            .map(|link| link.partial_bytes())
            .sum::<usize>();
    }
}

fn report_detached_links(session: &Session, events: &mut Events) {
    let links = session.links.values();
    let alive = links.filter(|link| !matches!(link.state, LinkState::Detaching));
    events.extend(alive.map(|link| Event::Detached {
        link: link.id,
        closed: false,
        error: None,
    }));
}
