//! Deliveries to the client.

use thiserror::Error;

use crate::engine::link::Outgoing;
use crate::engine::{Engine, LinkId};

/// An error returned by [`Engine::send`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum SendError {
    /// The link is gone, or not one on which the client receives.
    #[error("the link is detached")]
    Gone,
    /// The client has given no credit, has too many unsettled deliveries, or reads too slowly;
    /// [`Event::Credit`](super::super::Event::Credit) reports when that changes.
    #[error("the link has no credit")]
    NoCredit,
    /// The message exceeds the client's `max-message-size`.
    #[error("the message exceeds the client's size limit")]
    TooLarge,
}

impl Engine {
    /// Sends a message, split to fit the client's frame size. While the session window is closed, it is queued in
    /// order.
    ///
    /// # Errors
    ///
    /// Returns a [`SendError`] if the link cannot accept the message. Nothing is written in that case.
    pub fn send(&mut self, link: LinkId, outgoing: Outgoing) -> Result<(), SendError> {
        let tag = self.next_tag;
        let sending = self.sending(link).map_err(|_| SendError::Gone)?;
        if !sending.accepts_size(outgoing.size()) {
            return Err(SendError::TooLarge);
        }
        if sending.available() == 0 {
            return Err(SendError::NoCredit);
        }
        sending.push(outgoing, u128::from(tag).to_be_bytes());
        self.next_tag = tag.wrapping_add(1);
        if let Some(session) = self.sessions.get_mut(&link.channel)
            && session.write_link(link.handle, &mut self.output, &mut self.events)
        {
            session.queue_for_window(link.handle);
        }
        Ok(())
    }
}
