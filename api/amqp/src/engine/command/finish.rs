//! Closing links, sessions and the connection.

use std::time::Instant;

use super::Gone;
use crate::codec::performative::AmqpError;
use crate::engine::link::LinkState;
use crate::engine::{Engine, LinkId, SessionId};

impl Engine {
    /// Closes a link. For `amqp:link:redirect`, the error's info carries the new address.
    ///
    /// # Errors
    ///
    /// Returns [`Gone`] if it no longer exists.
    pub fn detach(&mut self, link: LinkId, error: Option<AmqpError>) -> Result<(), Gone> {
        let session = self.sessions.get_mut(&link.channel).ok_or(Gone)?;
        session.link(link).ok_or(Gone)?;
        self.detach_link(link.channel, link.handle, error)
            .map(drop)
            .ok_or(Gone)
    }

    /// Ends a session with all its links.
    ///
    /// # Errors
    ///
    /// Returns [`Gone`] if it no longer exists.
    pub fn end(&mut self, session: SessionId, error: Option<AmqpError>) -> Result<(), Gone> {
        self.sessions
            .get(&session.channel)
            .filter(|entry| entry.id == session && !entry.ending)
            .ok_or(Gone)?;
        self.end_session(session.channel, error);
        Ok(())
    }

    /// Ends the session of a link that this side has just detached, unless it has other links.
    pub(crate) fn end_if_unused(&mut self, link: LinkId) {
        if let Some(session) = self.sessions.get(&link.channel)
            && session
                .links
                .values()
                .all(|link| matches!(link.state, LinkState::Detaching))
        {
            let _ = self.end(session.id, None);
        }
    }

    /// Closes the connection. The host keeps polling until [`is_finished`](Engine::is_finished).
    pub fn close(&mut self, now: Instant, error: Option<AmqpError>) {
        self.write_close(now, error);
    }
}
