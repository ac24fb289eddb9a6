//! Events that are no sign of a device's life.

use roost_model::Event;

use super::{Receipt, Session};
use crate::refusal::Refusal;

impl Session {
    /// Like [`Session::send`], for a gateway's notice about the device, or for its will. It does not advance the device's
    /// `lastMessageTime`. `is_admitted` tells that it has passed [`Session::admit`].
    ///
    /// # Errors
    /// As [`Session::send`].
    pub async fn send_notice(&self, event: Event, is_admitted: bool) -> Result<Receipt, Refusal> {
        let size = if is_admitted {
            event.size()
        } else {
            self.check_size(&event)?
        };
        let devices = &self.scope.devices;
        let receipt = devices.send_notice(&self.slot, event, is_admitted).await?;
        self.scope.metrics.event_received(self.protocol, size);
        Ok(Receipt(receipt))
    }
}
