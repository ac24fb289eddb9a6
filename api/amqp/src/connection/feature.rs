//! Dispatches device messages and hub deliveries to feature handlers. Each feature has its own module and a row
//! in the table of [`DeviceNode`]s.

mod devicebound;
mod method;
mod stream;
mod telemetry;
mod twin;

use roost_edge::Delivery;
use roost_model::Identity;

use super::Connection;
use crate::address::DeviceNode;
use crate::backlog::DeliveryGuard;
use crate::engine;

impl Connection {
    /// Handles a message that a device has sent to one of its nodes.
    pub(super) fn on_device_message(
        &mut self,
        identity: &Identity,
        node: DeviceNode,
        message: &engine::Delivery,
        guard: DeliveryGuard,
    ) {
        match node {
            DeviceNode::Events => self.on_telemetry(identity, message, guard),
            // Devices cannot send to this node.
            DeviceNode::DeviceBound => {}
            DeviceNode::Methods => self.on_method_response(identity, message),
            DeviceNode::Streams => self.on_stream_response(identity, message),
            DeviceNode::Twin => self.on_twin_request(identity, message, guard),
        }
    }

    /// Sends a delivery from the hub on the matching device link.
    pub(super) fn send_delivery(&mut self, identity: &Identity, delivery: Delivery) {
        match delivery {
            Delivery::Message(received) => self.send_devicebound(identity, &received),
            Delivery::Method(request) => self.send_method_request(identity, request),
            Delivery::Stream(offer) => self.send_stream_offer(identity, *offer),
            Delivery::Desired { version, patch } => self.send_desired(identity, version, patch),
        }
    }
}
