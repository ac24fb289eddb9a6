//! Paces the hub's deliveries to a device: they wait until their link is attached and has room.

use std::sync::Arc;
use std::time::Instant;

use roost_edge::{Delivery, Session};
use roost_model::Identity;
use tokio::sync::oneshot;

use super::Connection;

/// Maximum number of deliveries per device that wait for credit; the hub holds back the rest. It exceeds the number of
/// messages a session can lock, so that a message whose lock has expired can always be replaced.
const MAX_QUEUED_DELIVERIES: usize = 64;

impl Connection {
    pub(super) fn on_device_delivery(
        &mut self,
        identity: Identity,
        session: Arc<Session>,
        delivery: Delivery,
    ) {
        let delivery = match self.devices.get_mut(&identity) {
            Some(device) => device.desired.pass(delivery, Instant::now()),
            None => Some(delivery),
        };
        if let Some(delivery) = delivery {
            self.deliver_to_device(&identity, delivery);
        }
        let room = self.wait_if_full(&identity);
        self.watch_session(identity, session, room);
    }

    /// If the device's outboxes are full, returns a receiver that resolves when they have room again.
    fn wait_if_full(&mut self, identity: &Identity) -> Option<oneshot::Receiver<()>> {
        let device = self.devices.get_mut(identity)?;
        let links = device.links.values().filter_map(|id| self.links.get(id));
        let waiting: usize = links.map(|link| link.outbox.len()).sum();
        if waiting < MAX_QUEUED_DELIVERIES {
            return None;
        }
        let (resume_delivery, room) = oneshot::channel();
        device.resume_delivery = Some(resume_delivery);
        Some(room)
    }

    /// Sends a delivery, or buffers it until its link is attached.
    pub(super) fn deliver_to_device(&mut self, identity: &Identity, delivery: Delivery) {
        if let Some(device) = self.devices.get_mut(identity)
            && device.is_early(&delivery)
        {
            device.early_deliveries.push(delivery);
            return;
        }
        self.send_delivery(identity, delivery);
    }
}
