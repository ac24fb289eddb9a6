//! Flow control: link credit in both directions.

use super::Gone;
use crate::engine::link::{Link, LinkEnd, Receiving, Sending};
use crate::engine::{Engine, LinkId};

impl Engine {
    /// Raises the client's credit to `credit` deliveries. It cannot be lowered, only [drained](Engine::drain).
    ///
    /// # Errors
    ///
    /// The link is gone, or not one on which the client sends.
    pub fn grant(&mut self, link: LinkId, credit: u32) -> Result<(), Gone> {
        self.receiving(link)?.grant(credit);
        self.send_link_flow(link)
    }

    /// Returns the number of deliveries that the client may still send.
    pub fn credit(&mut self, link: LinkId) -> u32 {
        self.receiving(link)
            .map_or(0, |receiving| receiving.credit())
    }

    /// Asks the client to use its credit now or to return it. The result is reported as
    /// [`Event::Drained`](super::super::Event::Drained), unless there is no credit.
    ///
    /// # Errors
    ///
    /// The link is gone, or not one on which the client sends.
    pub fn drain(&mut self, link: LinkId) -> Result<(), Gone> {
        if self.receiving(link)?.drain() {
            self.send_link_flow(link)?;
        }
        Ok(())
    }

    /// Completes [`Event::Drain`](super::super::Event::Drain) when there is no more to send: queued deliveries are
    /// written and the remaining credit is returned.
    ///
    /// # Errors
    ///
    /// The link is gone, or not one on which the client receives.
    pub fn drained(&mut self, link: LinkId) -> Result<(), Gone> {
        self.sending(link)?.drained();
        if let Some(session) = self.sessions.get_mut(&link.channel) {
            session.write_link(link.handle, &mut self.output, &mut self.events);
        }
        Ok(())
    }

    /// Returns how many deliveries can be sent now.
    pub fn available(&mut self, link: LinkId) -> u32 {
        self.sending(link).map_or(0, |sending| sending.available())
    }

    fn send_link_flow(&mut self, link: LinkId) -> Result<(), Gone> {
        let session = self.sessions.get(&link.channel).ok_or(Gone)?;
        session.send_flow(Some(link.handle), &mut self.output);
        Ok(())
    }

    /// Returns the receiving end of an attached link.
    fn receiving(&mut self, link: LinkId) -> Result<&mut Receiving, Gone> {
        match &mut self.attached(link)?.end {
            LinkEnd::Receiving(receiving) => Ok(receiving),
            LinkEnd::Sending(_) => Err(Gone),
        }
    }

    /// Returns the sending end of an attached link.
    pub(super) fn sending(&mut self, link: LinkId) -> Result<&mut Sending, Gone> {
        match &mut self.attached(link)?.end {
            LinkEnd::Sending(sending) => Ok(sending),
            LinkEnd::Receiving(_) => Err(Gone),
        }
    }

    fn attached(&mut self, link: LinkId) -> Result<&mut Link, Gone> {
        self.sessions
            .get_mut(&link.channel)
            .and_then(|session| session.link(link))
            .filter(|entry| entry.is_attached())
            .ok_or(Gone)
    }
}
