//! Cloud-to-device messages: a PUBLISH to the device, whose PUBACK completes the message.

mod acknowledge;
mod open_messages;
mod topic;

use std::rc::Rc;

use ntex::util::{ByteString, Bytes};
use ntex_mqtt::QoS;
use ntex_mqtt::v3::codec::Publish;
use roost_edge::ReceivedMessage;
use roost_model::{Channel, Settlement};

use crate::connection::Connection;
use crate::filter::Level::{Any, AnyCase};
use crate::filter::{OutboundTopic, Root};
pub(crate) use acknowledge::acknowledge;
pub(super) use open_messages::InFlightMessages;

/// `devices/{device}[/modules/{module}]/messages/devicebound/{bag}`
pub(super) const MESSAGES: OutboundTopic = OutboundTopic {
    channel: Channel::DeviceBound,
    root: Root::Identity,
    levels: &[AnyCase("messages"), AnyCase("devicebound"), Any],
};

/// Sends a message to the client, if it has subscribed and has not already received it. Resolves when the
/// packet is in the socket's buffer.
pub(super) async fn deliver(connection: &Rc<Connection>, message: ReceivedMessage) {
    if connection.features.messages.contains(message.lock) {
        return;
    }
    let id = connection.identity();
    let lock = message.lock;
    let Some(topic) = topic::topic(id, &message) else {
        let peer = &connection.peer;
        let hub = connection.session.hub_label();
        tracing::warn!(hub, %peer, %id, %lock, "a message's properties do not fit into a topic");
        connection.session.settle(lock, Settlement::Reject);
        return;
    };
    let topic = ByteString::from(topic);
    let subscriptions = &connection.subscriptions;
    if subscriptions.has(Channel::DeviceBound) {
        send_at_least_once(connection, topic, &message).await;
    } else if subscriptions.has(Channel::DeviceBoundUnacknowledged) {
        let body = Bytes::copy_from_slice(&message.content.body);
        let packet = connection.sink.publish(topic);
        if packet.send_at_most_once(body).await.is_ok() {
            // QoS 0 has no acknowledgement, so complete the message now.
            connection.features.messages.mark_completed(lock);
            connection.session.settle(lock, Settlement::Complete);
            connection.worker.metrics.delivered(false);
        }
    }
    // If the client has unsubscribed, the lock expires and the message stays queued.
}

/// Sends a message with QoS 1. There is no local window: the leader limits the messages in flight.
async fn send_at_least_once(
    connection: &Rc<Connection>,
    topic: ByteString,
    message: &ReceivedMessage,
) {
    // `ready` waits for the client to read, and returns `false` if the connection has closed.
    if !connection.sink.ready().await {
        return;
    }
    let body = Bytes::copy_from_slice(&message.content.body);
    let packet = Publish {
        dup: message.redelivered,
        retain: false,
        qos: QoS::AtLeastOnce,
        topic,
        packet_id: Some(connection.features.messages.add(message.lock)),
        payload_size: u32::try_from(body.len()).unwrap_or(u32::MAX),
    };
    match connection.send(packet, body) {
        Ok(()) => connection.worker.metrics.delivered(true),
        Err(error) => {
            let peer = &connection.peer;
            let id = connection.identity();
            let hub = connection.session.hub_label();
            tracing::warn!(hub, %peer, %id, lock = %message.lock, %error, "a message was not sent");
        }
    }
}
