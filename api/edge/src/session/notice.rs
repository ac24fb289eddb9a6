//! Events that are no sign of a device's life.

use roost_model::Event;

use super::{Receipt, Session};
use crate::refusal::Refusal;

impl Session {
    /// Like [`Session::send`], for a gateway's notice about the device, or for its will. It does not advance the device's
    /// `lastMessageTime`.
    ///
    /// # Errors
    /// As [`Session::send`].
    #[doc(hidden)]
    pub async fn send_notice(&self, event: Event) -> Result<Receipt, Refusal> {
        let size = self.check_size(&event)?;
        let receipt = self.scope.devices.send_notice(&self.slot, event).await?;
        self.scope.metrics.event_received(self.protocol, size);
        Ok(Receipt(receipt))
    }
}
