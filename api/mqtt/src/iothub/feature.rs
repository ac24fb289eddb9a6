//! The device features available over MQTT. Each has a file with its topics, handlers and state, and is listed
//! here and nowhere else.

pub(crate) mod credentials;
pub(crate) mod devicebound;
mod input;
mod method;
mod stream;
pub(crate) mod telemetry;
pub(crate) mod twin;

use std::sync::Arc;

use ntex::util::Bytes;
use roost_edge::{Delivery, EventBatch};
use roost_model::{Channel, Identity};

use super::filter::OutboundTopic;
use super::{IotHub, Link};
use crate::codec::Inbound;
use crate::connection::{Outcome, RequestKind};
use crate::ending::Ending;
use crate::error::{ForbiddenTopic, PacketError};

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
    renewals: credentials::PendingRenewals,
}

/// The parsed topic of a PUBLISH from a device or module.
#[derive(Debug, PartialEq, Eq)]
enum InboundTopic<'a> {
    /// Telemetry, with its unparsed property bag.
    Telemetry(&'a str),
    Twin(twin::TwinRequest),
    MethodResponse(method::ResponseTopic<'a>),
    StreamResponse(&'a str),
    /// A request for a certificate, with its id.
    Renewal(&'a str),
}

impl<'a> InboundTopic<'a> {
    /// Parses a topic. Returns `None` if `identity` may not publish to it.
    fn parse(topic: &'a str, identity: &Identity) -> Option<Self> {
        telemetry::parse_topic(topic, identity)
            .map(Self::Telemetry)
            .or_else(|| twin::parse_topic(topic).map(Self::Twin))
            .or_else(|| method::parse_topic(topic).map(Self::MethodResponse))
            .or_else(|| stream::parse_topic(topic).map(Self::StreamResponse))
            .or_else(|| credentials::parse_topic(topic).map(Self::Renewal))
    }
}

/// Handles a PUBLISH from the client. Telemetry joins `batch`, and anything else ends it.
pub(super) fn publish(
    client: &mut IotHub,
    link: &mut Link,
    batch: &mut EventBatch<'_>,
    packet: Inbound,
) -> Result<(), Ending> {
    let Inbound {
        topic,
        payload,
        packet_id,
        ..
    } = packet;
    let size = topic.len() + payload.len();
    let session = &client.session;
    let parsed = InboundTopic::parse(&topic, client.identity());
    if !matches!(parsed, Some(InboundTopic::Telemetry(_))) {
        batch.flush();
    }
    match parsed {
        Some(InboundTopic::Telemetry(bag)) => {
            let event = telemetry::properties(bag, packet.retain).into_event(payload);
            return telemetry::publish(client, link, batch, packet_id, size, event);
        }
        Some(InboundTopic::Twin(request)) => {
            let kind = match request {
                twin::TwinRequest::Report { .. } => RequestKind::Message,
                _ => RequestKind::Control,
            };
            let request = twin::serve(Arc::clone(session), packet_id, request, payload);
            return link.start(client, packet_id, size, kind, request);
        }
        Some(InboundTopic::MethodResponse(topic)) => {
            method::on_response(client, link, topic, &payload);
        }
        Some(InboundTopic::StreamResponse(topic)) => stream::on_response(client, topic),
        Some(InboundTopic::Renewal(rid)) => credentials::on_request(client, link, rid, &payload)?,
        None => {
            let topic = ForbiddenTopic::new(&topic, client.identity());
            return Err(PacketError::ForeignTopic(topic).into());
        }
    }
    if packet_id.is_some() {
        link.publishes.push(packet_id, 1, 0, Outcome::Done);
    }
    Ok(())
}

/// Sends a delivery from the hub as a PUBLISH.
pub(super) fn deliver(client: &mut IotHub, link: &Link, delivery: Delivery) {
    match delivery {
        Delivery::Method(request) => method::invoke(client, link, request),
        Delivery::Message(message) => devicebound::deliver(client, link, &message),
        Delivery::Desired { version, patch } => twin::notify(link, version, &patch),
        Delivery::Stream(offer) => stream::offer(client, link, *offer),
    }
}

/// Sends a PUBLISH with QoS 0. Returns `false` if the connection is closing or the packet is too large.
fn send(link: &Link, topic: String, payload: Bytes) -> bool {
    link.packets.io.is_active() && link.packets.publish_v3(topic, payload, None, false).is_ok()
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
