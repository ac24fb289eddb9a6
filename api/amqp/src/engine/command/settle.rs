//! Settling deliveries.

use super::Gone;
use crate::codec::Role;
use crate::codec::delivery_state::DeliveryState;
use crate::engine::link::LinkEnd;
use crate::engine::{DeliveryId, Engine, Event, LinkId};

impl Engine {
    /// Sets whether the rejection of a client's delivery is sent settled, as it is by default. The engine forgets the delivery
    /// either way, so a client that never settles it takes no memory.
    pub fn set_settles_rejections(&mut self, settles: bool) {
        self.settles_rejections = settles;
    }

    /// Settles a delivery in either direction: one from the client with its outcome, or one to the client with the
    /// outcome that the client has asked for. Consecutive deliveries with the same outcome share one frame. Settling
    /// twice is a no-op.
    ///
    /// # Errors
    ///
    /// The link is gone.
    pub fn settle(
        &mut self,
        link: LinkId,
        delivery: DeliveryId,
        state: DeliveryState,
    ) -> Result<(), Gone> {
        let session = self.sessions.get_mut(&link.channel).ok_or(Gone)?;
        let entry = session.link(link).ok_or(Gone)?;
        if !entry.is_attached() {
            return Ok(());
        }
        let role = entry.role();
        let was_unsettled = match role {
            Role::Receiver => session.inbound.unsettled.remove(delivery.0),
            Role::Sender => session.outbound.remove(delivery.0),
        };
        if !was_unsettled {
            return Ok(());
        }
        let is_rejection = role == Role::Receiver && matches!(state, DeliveryState::Rejected(_));
        let settled = self.settles_rejections || !is_rejection;
        self.output
            .queue_disposition(link.channel, role, delivery.0, settled, Some(state));
        if let Some(entry) = session.link(link)
            && let LinkEnd::Sending(sending) = &mut entry.end
        {
            sending.settled();
            if let Some(available) = sending.newly_available() {
                self.events.push_back(Event::Credit { link, available });
            }
        }
        Ok(())
    }
}
