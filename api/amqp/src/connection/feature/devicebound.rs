//! Sends cloud-to-device messages to a device.

use roost_edge::ReceivedMessage;
use roost_model::Identity;

use crate::address::DeviceNode;
use crate::connection::Connection;
use crate::engine::Outgoing;
use crate::message;

/// Maximum number of messages that the hub locks for one session. If more are queued, the oldest lock has expired.
const MAX_LOCKED_MESSAGES: usize = 48;

impl Connection {
    /// Sends a cloud-to-device message. If the device has no receiving link, the message stays queued and its lock
    /// expires.
    pub(super) fn send_devicebound(&mut self, identity: &Identity, received: &ReceivedMessage) {
        let Some(device) = self.devices.get_mut(identity) else {
            return;
        };
        let Some(link) = device.receiver(DeviceNode::DeviceBound) else {
            return;
        };
        if device.has_seen_lock(received.lock) {
            return;
        }
        if let Some(link) = self.links.get_mut(&link) {
            // Drop an earlier delivery of this message whose lock expired while it waited for credit: the device could
            // not complete it.
            link.outbox.retain(|(waiting, _)| {
                let lock = device.messages.get(&waiting.token);
                let expired = lock.is_some_and(|lock| lock.sequence() == received.lock.sequence());
                if expired {
                    device.messages.remove(&waiting.token);
                }
                !expired
            });
            if link.outbox.len() >= MAX_LOCKED_MESSAGES
                && let Some((expired, _)) = link.outbox.pop_front()
            {
                device.messages.remove(&expired.token);
            }
        }
        let token = device.token();
        device.messages.insert(token, received.lock);
        let outgoing = Outgoing {
            // The C# SDK uses the delivery tag as the lock token.
            tag: Some(*received.lock.as_bytes()),
            token,
            ..Outgoing::new(message::encode_devicebound(identity, received))
        };
        self.send(link, outgoing, None);
    }
}
