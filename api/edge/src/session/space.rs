//! Events that wait for disk space.

use roost_model::Event;

use super::{Receipt, Session};
use crate::refusal::Refusal;

impl Session {
    /// Returns whether events have to wait for disk space.
    pub fn is_out_of_space(&self) -> bool {
        self.scope.client.is_out_of_space()
    }

    /// Waits until the hub has disk space for events.
    pub async fn wait_for_space(&self) {
        self.scope.hub.wait_for_space().await;
    }

    /// Like [`Session::send`], but waits for disk space as long as the session lasts. The protocol must go on serving the
    /// device's other requests meanwhile.
    ///
    /// # Errors
    /// As [`Session::send`].
    pub async fn send_or_hold(&self, event: Event) -> Result<Receipt, Refusal> {
        let size = self.check_size(&event)?;
        let receipt = self.scope.devices.send_or_hold(&self.slot, event).await?;
        self.scope.metrics.event_received(self.protocol, size);
        Ok(Receipt(receipt))
    }
}
