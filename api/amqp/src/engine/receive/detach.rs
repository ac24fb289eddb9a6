//! Handles the client's `detach` frame [2.7.7], and server-initiated detaches.

use super::super::event::Event;
use super::super::fault::{Fault, Handled};
use super::super::link::{Link, LinkState};
use super::super::output::Output;
use crate::codec::performative::{AmqpError, Detach};
use crate::engine::Engine;

impl Engine {
    pub(super) fn receive_detach(&mut self, channel: u16, detach: Detach) -> Handled {
        let Detach {
            handle,
            closed,
            error,
        } = detach;
        let Some(session) = self.sessions.get_mut(&channel) else {
            return Ok(());
        };
        let Some(mut link) = session.links.remove(&handle) else {
            return Err(Fault::unattached(handle));
        };
        session.forget_deliveries(handle);
        self.links -= 1;
        self.partial_bytes -= link.partial_bytes();
        if matches!(link.state, LinkState::Detaching) {
            return Ok(());
        }
        refuse_if_pending(&mut link, &mut self.output);
        let response = Detach {
            handle,
            closed,
            error: None,
        };
        let _ = self.output.frame(channel, &response);
        let link = link.id;
        self.events.push_back(Event::Detached {
            link,
            closed,
            error,
        });
        Ok(())
    }

    /// Detaches a link with `error` and notifies the host, unless it is already detaching.
    pub(in crate::engine) fn fail_link(&mut self, channel: u16, handle: u32, error: AmqpError) {
        let Some(link) = self.detach_link(channel, handle, Some(error.clone())) else {
            return;
        };
        let closed = true;
        let error = Some(error);
        self.events.push_back(Event::Detached {
            link,
            closed,
            error,
        });
    }

    /// Writes our `detach` frame, preceded by our `attach` if that was not sent yet. The link remains until the client
    /// detaches it too.
    pub(in crate::engine) fn detach_link(
        &mut self,
        channel: u16,
        handle: u32,
        error: Option<AmqpError>,
    ) -> Option<super::super::LinkId> {
        let session = self.sessions.get_mut(&channel)?;
        let link = session.links.get_mut(&handle)?;
        if matches!(link.state, LinkState::Detaching) {
            return None;
        }
        refuse_if_pending(link, &mut self.output);
        let closed = true;
        self.output.closing_frame(channel, error, |error| Detach {
            handle,
            closed,
            error,
        });
        self.partial_bytes -= link.partial_bytes();
        let id = link.id;
        link.release_state();
        session.forget_deliveries(handle);
        Some(id)
    }
}

/// Writes a refusing attach (no source or target) for a pending link, because an attach must precede the detach.
fn refuse_if_pending(link: &mut Link, output: &mut Output) {
    if let LinkState::Pending(pending) = &link.state {
        let refusal = link.attach(pending);
        let _ = output.frame(link.id.channel, &refusal);
    }
}
