//! The device features available over MQTT. Each has a file with its topics, handlers and state, and is listed
//! here and nowhere else.
//!
//! Handlers are called by name, as a function pointer would cost a boxed future for each packet.

pub(crate) mod devicebound;
mod input;
mod method;
mod stream;
pub(crate) mod telemetry;
mod twin;

use std::rc::Rc;

use ntex_mqtt::v3;
use roost_edge::Delivery;
use roost_model::{Channel, Identity};

use super::Connection;
use crate::error::{ForbiddenTopic, PacketError};
use crate::filter::OutboundTopic;

/// The topics that a client may subscribe to.
const OUTBOUND: &[OutboundTopic] = &[
    devicebound::MESSAGES,
    input::MESSAGES,
    twin::RESPONSES,
    twin::DESIRED,
    method::REQUESTS,
    stream::REQUESTS,
    stream::RESPONSES,
];

/// The per-connection state of all features. Idle connections hold it too.
#[derive(Default)]
pub(super) struct FeatureState {
    messages: devicebound::InFlightMessages,
    methods: method::PendingMethods,
    streams: stream::PendingOffers,
}

/// The parsed topic of a PUBLISH from a device or module.
#[derive(Debug, PartialEq, Eq)]
enum InboundTopic<'a> {
    /// Telemetry, with its unparsed property bag.
    Telemetry(&'a str),
    Twin(twin::TwinRequest),
    MethodResponse(method::ResponseTopic<'a>),
    StreamResponse(&'a str),
}

impl<'a> InboundTopic<'a> {
    /// Parses a topic. Returns `None` if `identity` may not publish to it.
    fn parse(topic: &'a str, identity: &Identity) -> Option<Self> {
        telemetry::parse_topic(topic, identity)
            .map(Self::Telemetry)
            .or_else(|| twin::parse_topic(topic).map(Self::Twin))
            .or_else(|| method::parse_topic(topic).map(Self::MethodResponse))
            .or_else(|| stream::parse_topic(topic).map(Self::StreamResponse))
    }
}

/// Handles a PUBLISH from the client. ntex-mqtt acknowledges it when this resolves, in the order of arrival.
pub(crate) async fn publish(
    session: &v3::Session<Rc<Connection>>,
    packet: v3::Publish,
) -> Result<(), PacketError> {
    session.touch();
    session.session.check_payload(packet.payload_size())?;
    match InboundTopic::parse(packet.publish_topic(), session.identity()) {
        Some(InboundTopic::Telemetry(bag)) => {
            let properties = telemetry::properties(bag, packet.retain());
            telemetry::on_message(session, packet, properties).await
        }
        Some(InboundTopic::Twin(request)) => twin::on_request(session, packet, request).await,
        Some(InboundTopic::MethodResponse(topic)) => {
            method::on_response(session, &packet, topic).await
        }
        Some(InboundTopic::StreamResponse(topic)) => {
            stream::on_response(session, &packet, topic).await
        }
        None => {
            let topic = ForbiddenTopic::new(packet.publish_topic(), session.identity());
            Err(PacketError::ForeignTopic(topic))
        }
    }
}

/// Sends a delivery from the hub as a PUBLISH. Resolves when the packet is in the socket's buffer; waits while the
/// client does not read.
pub(crate) async fn deliver(connection: &Rc<Connection>, delivery: Delivery) {
    connection.touch();
    match delivery {
        Delivery::Method(request) => method::invoke(connection, request).await,
        Delivery::Message(message) => devicebound::deliver(connection, *message).await,
        Delivery::Desired { version, patch } => twin::notify(connection, version, &patch).await,
        Delivery::Stream(offer) => stream::offer(connection, *offer).await,
    }
}

/// Returns the distinct channels whose topics `filter` matches. The result is empty if `identity` may not subscribe to
/// the filter.
/// [`Channel::DeviceBound`] stands for messages of either quality of service.
pub(crate) fn channels(filter: &str, identity: &Identity) -> Vec<Channel> {
    let mut found = Vec::new();
    for topic in OUTBOUND {
        if topic.is_matched_by(filter, identity) && !found.contains(&topic.channel) {
            found.push(topic.channel);
        }
    }
    found
}

#[cfg(test)]
mod tests;
