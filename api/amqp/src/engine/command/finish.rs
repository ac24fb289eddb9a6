//! Closing links, sessions and the connection.

use std::time::Instant;

use super::Gone;
use crate::codec::performative::AmqpError;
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

    /// Closes the connection. The host keeps polling until [`is_finished`](Engine::is_finished).
    pub fn close(&mut self, now: Instant, error: Option<AmqpError>) {
        self.write_close(now, error);
    }
}
