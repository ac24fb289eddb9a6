//! Direct methods over a pair of links: a request to the device, and its response with the same correlation id.

use bytes::Bytes;
use roost_edge::MethodRequest;
use roost_model::Identity;
use uuid::Uuid;

use crate::address::DeviceNode;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::message::{Body, Message, MessageId, Properties};
use crate::codec::performative::{AmqpError, condition};
use crate::codec::{Encode as _, Map};
use crate::connection::Connection;
use crate::engine::{Delivery, Outgoing};

impl Connection {
    pub(super) fn send_method_request(&mut self, identity: &Identity, request: MethodRequest) {
        let Some(device) = self.devices.get_mut(identity) else {
            return;
        };
        let Some(link) = device.receiver(DeviceNode::Methods) else {
            // Dropping the reply signals to the caller that the connection ended.
            return;
        };
        device.methods.retain(|_, reply| !reply.is_over());
        let id = *Uuid::new_v4().as_bytes();
        let message = Message {
            properties: Some(Properties {
                // The C, C# and Java SDKs require the correlation id to be a UUID.
                correlation_id: Some(MessageId::Uuid(id)),
                ..Properties::default()
            }),
            application_properties: Some(Map::new().string("IoThub-methodname", request.name)),
            ..Message::data(request.payload)
        };
        device.methods.insert(id, request.reply);
        self.send(link, Outgoing::new(message.to_bytes()), None);
    }

    /// Forwards a device's method response to the caller.
    pub(super) fn on_method_response(&mut self, identity: &Identity, delivery: &Delivery) {
        let parsed = parse_response(&delivery.payload);
        let state = match &parsed {
            Some(_) => DeliveryState::Accepted,
            None => DeliveryState::rejected(AmqpError::new(
                condition::INVALID_FIELD,
                "a response must have the correlation id of its request and an IoThub-status",
            )),
        };
        let _ = self.engine.settle(delivery.link, delivery.delivery, state);
        let Some((id, status, payload)) = parsed else {
            return;
        };
        let device = self.devices.get_mut(identity);
        match device.and_then(|device| device.methods.remove(&id)) {
            Some(reply) => reply.send(status, payload.to_vec()),
            None => {
                let peer = &self.peer;
                let id = identity;
                tracing::debug!(%peer, %id, "method response matches no pending request");
            }
        }
    }
}

/// Parses a response's correlation id as a UUID.
pub(super) fn correlation_uuid(id: MessageId) -> Option<[u8; 16]> {
    Some(match id {
        MessageId::Uuid(id) => id,
        // Node's SDK echoes the id as a string or binary.
        MessageId::String(text) => *Uuid::parse_str(&text).ok()?.as_bytes(),
        MessageId::Binary(bytes) => bytes[..].try_into().ok()?,
        MessageId::Ulong(_) => return None,
    })
}

fn parse_response(payload: &Bytes) -> Option<([u8; 16], i32, Bytes)> {
    let message = Message::decode(payload).ok()?;
    let id = correlation_uuid(message.properties?.correlation_id?)?;
    let status = message.application_properties?;
    let status = status.get("IoThub-status")?.as_integer()?;
    let body = match message.body {
        Body::Data(mut sections) if sections.len() == 1 => sections.remove(0),
        _ => Bytes::new(),
    };
    Some((id, i32::try_from(status).ok()?, body))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Value;

    fn response(id: MessageId, status: impl Into<Value>) -> Bytes {
        let message = Message {
            properties: Some(Properties {
                correlation_id: Some(id),
                ..Properties::default()
            }),
            application_properties: Some(Map::new().string("IoThub-status", status)),
            ..Message::data(&b"{}"[..])
        };
        message.to_bytes()
    }

    #[test]
    fn a_correlation_id_may_be_a_uuid_binary_or_string() {
        let id = [9; 16];
        let text = Uuid::from_bytes(id).to_string();
        for message_id in [
            MessageId::Uuid(id),
            MessageId::Binary(Bytes::copy_from_slice(&id)),
            MessageId::String(text),
        ] {
            let read = parse_response(&response(message_id, 200_i32)).unwrap();
            assert_eq!(read, (id, 200, Bytes::from_static(b"{}")));
        }
    }

    #[test]
    fn a_response_without_a_valid_status_or_id_is_rejected() {
        assert_eq!(
            parse_response(&response(MessageId::Ulong(1), 200_i32)),
            None
        );
        let invalid = response(MessageId::Uuid([1; 16]), "ok");
        assert_eq!(parse_response(&invalid), None);
        assert_eq!(parse_response(&Bytes::from_static(b"x")), None);
    }
}
