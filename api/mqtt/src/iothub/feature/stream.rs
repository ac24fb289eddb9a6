//! Device streams: a request with the URL and token of the device's WebSocket, and the device's response.

use std::fmt::Write as _;

use ntex::util::Bytes;
use percent_encoding::utf8_percent_encode;
use roost_edge::{StreamOffer, StreamReply};
use roost_model::Channel;
use roost_model::device_stream::{MULTIPLEX_PARAMETER, StreamId};

use super::send;
use crate::azure::RESERVED;
use crate::iothub::filter::Level::{self, Any, Exact};
use crate::iothub::filter::{OutboundTopic, Root};
use crate::iothub::{IotHub, Link};
use crate::topic::request_id;

/// `$iothub/streams/POST/{name}/?$rid={rid}&$url={url}&$auth={token}`
pub(super) const REQUESTS: OutboundTopic = OutboundTopic {
    channel: Channel::Streams,
    root: Root::Service,
    levels: &[Exact("streams"), Exact("POST"), Level::Value, Any],
};

/// `$iothub/streams/res/{status}/?$rid={rid}`. SDKs subscribe to it, and nothing is sent there.
pub(super) const RESPONSES: OutboundTopic = OutboundTopic {
    channel: Channel::Streams,
    root: Root::Service,
    levels: &[Exact("streams"), Exact("res"), Level::Value, Level::Value],
};

/// The requests that await the client's response. A request's id is that of its stream.
#[derive(Default)]
pub(super) struct PendingOffers(Vec<(StreamId, StreamReply)>);

/// A parsed stream response.
#[derive(Debug, PartialEq, Eq)]
struct Response {
    id: StreamId,
    is_accepted: bool,
    multiplex: Option<u8>,
}

pub(super) fn offer(client: &mut IotHub, link: &Link, offer: StreamOffer) {
    let id = offer.path.stream;
    let url = offer.path.url(client.session.host());
    let [name, url] = [&offer.name, &url].map(|text| utf8_percent_encode(text, RESERVED));
    let token = offer.token;
    let mut topic = format!("$iothub/streams/POST/{name}/?$rid={id}&$url={url}&$auth={token}");
    if let Some(version) = offer.multiplex {
        // The SDKs for C and C# skip unknown parameters.
        let _ = write!(topic, "&{MULTIPLEX_PARAMETER}={version}");
    }
    if client
        .subscriptions
        .matches_request(Channel::Streams, &topic)
    {
        client.features.streams.add(id, offer.reply);
        send(link, topic, Bytes::new());
    }
}

/// Returns the rest of a response's topic: `{status}/?$rid={rid}`.
pub(super) fn parse_topic(topic: &str) -> Option<&str> {
    topic.strip_prefix("$iothub/streams/res/")
}

/// Forwards a client's stream response to the service, or discards it if no request is pending.
pub(super) fn on_response(client: &mut IotHub, topic: &str) {
    if let Some(response) = parse_response(topic)
        && let Some(reply) = client.features.streams.take(response.id)
    {
        if response.is_accepted {
            reply.accept(response.multiplex)
        } else {
            reply.reject()
        }
    }
}

fn parse_response(topic: &str) -> Option<Response> {
    let (status, query) = topic.split_once('/')?;
    let mut pairs = query
        .split(['?', '&'])
        .filter_map(|pair| pair.split_once('='));
    let multiplex = pairs.find(|(name, _)| *name == MULTIPLEX_PARAMETER);
    Some(Response {
        id: request_id(query)?.parse().ok()?,
        is_accepted: matches!(status.parse(), Ok(200..300_u16)),
        multiplex: multiplex.and_then(|(_, version)| version.parse().ok()),
    })
}

impl PendingOffers {
    fn add(&mut self, id: StreamId, reply: StreamReply) {
        self.0.retain(|(_, reply)| !reply.is_over());
        self.0.push((id, reply));
    }

    fn take(&mut self, id: StreamId) -> Option<StreamReply> {
        let index = self.0.iter().position(|(entry, _)| *entry == id)?;
        let (_, reply) = self.0.swap_remove(index);
        self.0.shrink_to_fit();
        Some(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_has_a_status_an_id_and_an_optional_version() {
        let read = |topic| parse_response(topic).map(|it| (it.id.0, it.is_accepted, it.multiplex));
        assert_eq!(read("200/?$rid=0000000000000007"), Some((7, true, None)));
        assert_eq!(read("400/?$rid=0000000000000007"), Some((7, false, None)));
        let multiplexed = "200/?$rid=0000000000000007&roost-tunnel=1";
        assert_eq!(read(multiplexed), Some((7, true, Some(1))));
        assert_eq!(read("200/?$rid=x"), None);
    }
}
