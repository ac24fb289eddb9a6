//! Device streams over a pair of links: a request to the device, and its response with the same correlation id.

use bytes::Bytes;
use roost_edge::StreamOffer;
use roost_model::Identity;
use uuid::Uuid;

use super::method::correlation_uuid;
use crate::address::DeviceNode;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::message::{Message, MessageId, Properties};
use crate::codec::performative::{AmqpError, condition};
use crate::codec::{Encode as _, Map, Value};
use crate::connection::Connection;
use crate::engine::{Delivery, Outgoing};

impl Connection {
    pub(super) fn send_stream_offer(&mut self, identity: &Identity, offer: StreamOffer) {
        let Some(device) = self.devices.get_mut(identity) else {
            return;
        };
        let (Some(link), Some(session)) = (device.receiver(DeviceNode::Streams), &device.session)
        else {
            // Dropping the reply signals to the service that the connection ended.
            return;
        };
        // The C SDK refuses a request with a non-string property.
        let properties = Map::new()
            .string("IoThub-streaming-name", offer.name)
            .string("IoThub-streaming-hostname", session.host().to_owned())
            .string("IoThub-streaming-port", "443".to_owned())
            .string("IoThub-streaming-url", offer.path.url(session.host()))
            .string("IoThub-streaming-auth-token", offer.token);
        let id = *Uuid::new_v4().as_bytes();
        let message = Message {
            properties: Some(Properties {
                correlation_id: Some(MessageId::Uuid(id)),
                ..Properties::default()
            }),
            application_properties: Some(properties),
            ..Message::data(Bytes::new())
        };
        device.streams.retain(|(_, reply)| !reply.is_over());
        device.streams.push((id, offer.reply));
        self.send(link, Outgoing::new(message.to_bytes()), None);
    }

    /// Forwards a device's stream response to the service, or discards it if no request is pending.
    pub(super) fn on_stream_response(&mut self, identity: &Identity, delivery: &Delivery) {
        let response = parse_response(&delivery.payload);
        let state = match response {
            Some(_) => DeliveryState::Accepted,
            None => DeliveryState::rejected(AmqpError::new(
                condition::INVALID_FIELD,
                "a response must have its request's correlation id and IoThub-streaming-is-accepted",
            )),
        };
        let _ = self.engine.settle(delivery.link, delivery.delivery, state);
        if let Some((id, is_accepted)) = response
            && let Some(device) = self.devices.get_mut(identity)
            && let Some(index) = device
                .streams
                .iter()
                .position(|(pending_id, _)| *pending_id == id)
        {
            let (_, reply) = device.streams.swap_remove(index);
            if is_accepted {
                reply.accept(None)
            } else {
                reply.reject()
            }
        }
    }
}

fn parse_response(payload: &Bytes) -> Option<([u8; 16], bool)> {
    let message = Message::decode(payload).ok()?;
    let id = correlation_uuid(message.properties?.correlation_id?)?;
    let properties = message.application_properties?;
    let is_accepted = match properties.get("IoThub-streaming-is-accepted")? {
        Value::Boolean(is_accepted) => *is_accepted,
        text => text.as_text()?.to_ascii_lowercase().parse().ok()?,
    };
    Some((id, is_accepted))
}
