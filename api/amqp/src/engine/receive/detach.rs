//! Handles the client's `detach` frame [2.7.7], and server-initiated detaches.

use super::super::event::Event;
use super::super::fault::{Fault, Handled};
use super::super::link::LinkState;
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
        let Some(link) = session.links.remove(&handle) else {
            return Err(Fault::unattached(handle));
        };
        session.forget_deliveries(handle);
        self.links -= 1;
        self.partial_bytes -= link.partial_bytes();
        if matches!(link.state, LinkState::Detaching) {
            return Ok(());
        }
        link.refuse_if_pending(&mut self.output);
        self.output
            .closing_frame(channel, link.refusal(), |error| Detach {
                handle,
                closed,
                error,
            });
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
        link.refuse_if_pending(&mut self.output);
        let error = link.refusal().or(error);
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
