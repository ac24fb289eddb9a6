//! Delivers messages, methods and desired properties to devices, and takes their answers to methods.

use std::sync::Arc;

use bytes::Bytes;
use roost_edge::{Delivery, MethodRequest, ReceivedMessage, Session};
use roost_model::Identity;
use tokio::sync::oneshot;
use uuid::Uuid;

use super::Connection;
use crate::address::DeviceNode;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::message::{Body, Message, MessageId, Properties};
use crate::codec::{Encode as _, Map};
use crate::engine::{self, Outgoing};
use crate::message;

/// Deliveries of one device that may wait for credit; the hub holds further ones back. All messages that it holds
/// have room, so that one whose lock has lapsed is replaced.
const MOST_WAITING: usize = 64;
/// Messages that the hub lets a session hold at a time (the window of its delivery pump); beyond that the oldest lock
/// has expired.
const MESSAGES_HELD: usize = 48;

impl Connection {
    pub(super) fn for_device(
        &mut self,
        identity: Identity,
        session: Arc<Session>,
        delivery: Delivery,
    ) {
        self.deliver_to_device(&identity, delivery);
        let full = self.full(&identity);
        self.watch(identity, session, full);
    }

    /// None while the device's links have room; else what resolves when they have some again.
    fn full(&mut self, identity: &Identity) -> Option<oneshot::Receiver<()>> {
        let device = self.devices.get_mut(identity)?;
        let links = device.links.values().filter_map(|id| self.links.get(id));
        let waiting: usize = links.map(|link| link.outbox.len()).sum();
        if waiting < MOST_WAITING {
            return None;
        }
        let (full, room) = oneshot::channel();
        device.full = Some(full);
        Some(room)
    }

    /// Sends something on the link that it is for, or keeps it until that is attached.
    pub(super) fn deliver_to_device(&mut self, identity: &Identity, delivery: Delivery) {
        if let Some(device) = self.devices.get_mut(identity)
            && device.is_early(&delivery)
        {
            device.early.push(delivery);
            return;
        }
        match delivery {
            Delivery::Message(received) => self.message(identity, &received),
            Delivery::Method(request) => self.method(identity, request),
            Delivery::Desired { version, patch } => self.desired(identity, version, patch),
        }
    }

    /// Without a link for it the message's lock lapses, and it waits on.
    fn message(&mut self, identity: &Identity, received: &ReceivedMessage) {
        let Some(device) = self.devices.get_mut(identity) else {
            return;
        };
        let Some(link) = device.receiver(DeviceNode::DeviceBound) else {
            return;
        };
        if device.knows_lock(received.lock) {
            return;
        }
        if let Some(link) = self.links.get_mut(&link) {
            // Its lock has lapsed while it waited for credit, and the device could not complete it any more.
            link.outbox.retain(|(waiting, _)| {
                let lock = device.messages.get(&waiting.token);
                let lapsed = lock.is_some_and(|lock| lock.sequence() == received.lock.sequence());
                if lapsed {
                    device.messages.remove(&waiting.token);
                }
                !lapsed
            });
            if link.outbox.len() >= MESSAGES_HELD
                && let Some((lapsed, _)) = link.outbox.pop_front()
            {
                device.messages.remove(&lapsed.token);
            }
        }
        let token = device.token();
        device.messages.insert(token, received.lock);
        let outgoing = Outgoing {
            // The C# SDK takes the tag for the lock token.
            tag: Some(*received.lock.as_bytes()),
            token,
            ..Outgoing::new(message::devicebound(identity, received))
        };
        self.send(link, outgoing, None);
    }

    fn method(&mut self, identity: &Identity, request: MethodRequest) {
        let Some(device) = self.devices.get_mut(identity) else {
            return;
        };
        let Some(link) = device.receiver(DeviceNode::Methods) else {
            // The reply goes, and its caller hears that the connection ended.
            return;
        };
        device.methods.retain(|_, reply| !reply.is_over());
        let id = *Uuid::new_v4().as_bytes();
        let message = Message {
            properties: Some(Properties {
                // C, C# and Java look for a uuid.
                correlation_id: Some(MessageId::Uuid(id)),
                ..Properties::default()
            }),
            application_properties: Some(Map::new().string("IoThub-methodname", request.name)),
            ..Message::data(request.payload)
        };
        device.methods.insert(id, request.reply);
        self.send(link, Outgoing::new(message.to_bytes()), None);
    }

    /// A device's answer to a method.
    pub(super) fn method_answer(&mut self, identity: &Identity, delivery: &engine::Delivery) {
        let answered = read_answer(&delivery.payload);
        let state = match &answered {
            Some(_) => DeliveryState::Accepted,
            None => DeliveryState::rejected(crate::codec::performative::AmqpError::new(
                crate::codec::performative::condition::INVALID_FIELD,
                "an answer has the correlation id of its request and an IoThub-status",
            )),
        };
        let _ = self.engine.settle(delivery.link, delivery.delivery, state);
        let Some((id, status, payload)) = answered else {
            return;
        };
        let device = self.devices.get_mut(identity);
        match device.and_then(|device| device.methods.remove(&id)) {
            Some(reply) => reply.send(status, payload.to_vec()),
            None => {
                let (peer, id) = (&self.peer, identity);
                tracing::debug!(%peer, %id, "an answer to a method that nobody waits for");
            }
        }
    }
}

fn read_answer(payload: &Bytes) -> Option<([u8; 16], i32, Bytes)> {
    let message = Message::decode(payload).ok()?;
    let id = match message.properties?.correlation_id? {
        MessageId::Uuid(id) => id,
        // Node's SDK sends back what it got as text or bytes.
        MessageId::String(text) => *Uuid::parse_str(&text).ok()?.as_bytes(),
        MessageId::Binary(bytes) => bytes[..].try_into().ok()?,
        MessageId::Ulong(_) => return None,
    };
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

    fn answer(id: MessageId, status: impl Into<Value>) -> Bytes {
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
    fn an_answer_is_found_by_its_id_in_whatever_type() {
        let id = [9; 16];
        let text = Uuid::from_bytes(id).to_string();
        for given in [
            MessageId::Uuid(id),
            MessageId::Binary(Bytes::copy_from_slice(&id)),
            MessageId::String(text),
        ] {
            let read = read_answer(&answer(given, 200_i32)).unwrap();
            assert_eq!(read, (id, 200, Bytes::from_static(b"{}")));
        }
    }

    #[test]
    fn an_answer_without_status_or_id_is_none() {
        assert_eq!(read_answer(&answer(MessageId::Ulong(1), 200_i32)), None);
        let odd = answer(MessageId::Uuid([1; 16]), "ok");
        assert_eq!(read_answer(&odd), None);
        assert_eq!(read_answer(&Bytes::from_static(b"x")), None);
    }
}
