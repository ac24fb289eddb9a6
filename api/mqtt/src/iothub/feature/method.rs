//! Direct methods: a request to the device, and its response with the same request id.

mod open_methods;

use ntex::util::Bytes;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use roost_edge::{MethodReply, MethodRequest};
use roost_model::Channel;

use super::send;
use crate::iothub::filter::Level::{self, Any, Exact};
use crate::iothub::filter::{OutboundTopic, Root};
use crate::iothub::{IotHub, Link};
use crate::topic::request_id;
pub(super) use open_methods::PendingMethods;

/// `$iothub/methods/POST/{name}/?$rid={rid}`
pub(super) const REQUESTS: OutboundTopic = OutboundTopic {
    channel: Channel::Methods,
    root: Root::Service,
    levels: &[Exact("methods"), Exact("POST"), Level::Value, Any],
};

/// Characters that a topic level cannot hold, or that a client would misread. No others are escaped: the SDKs for C,
/// C#, Java and Node use the name verbatim, and only the one for Python decodes it. A component command such as
/// `thermostat1*reboot` must stay unescaped. Node reads a backslash as a slash.
const ESCAPED_IN_NAME: &AsciiSet = &CONTROLS
    .add(b'/')
    .add(b'+')
    .add(b'#')
    .add(b'?')
    .add(b'%')
    .add(b' ')
    .add(b'\\');

/// `$iothub/methods/res/{status}/?$rid={rid}`
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ResponseTopic<'a> {
    pub(super) status: i32,
    pub(super) rid: &'a str,
}

/// Sends a method request. It may precede the SUBACK, which MQTT allows (3.8.4), because the leader records the
/// subscription first.
pub(super) fn invoke(client: &mut IotHub, link: &Link, request: MethodRequest) {
    let rid = client.features.methods.add(request.reply);
    let topic = topic(&request.name, rid);
    if !client
        .subscriptions
        .matches_request(Channel::Methods, &topic)
    {
        let reply = client.features.methods.take(&format!("{rid:x}"));
        return reply.map_or((), MethodReply::not_subscribed);
    }
    let payload = if request.payload.is_empty() && client.sdk.needs_json_payloads() {
        Bytes::from_static(b"null")
    } else {
        Bytes::copy_from_slice(&request.payload)
    };
    send(link, topic, payload);
}

/// Builds the request topic. The id must come last: the C and C# SDKs read everything after `$rid=`.
fn topic(name: &str, rid: u32) -> String {
    let name = utf8_percent_encode(name, ESCAPED_IN_NAME);
    format!("$iothub/methods/POST/{name}/?$rid={rid:x}")
}

pub(super) fn parse_topic(topic: &str) -> Option<ResponseTopic<'_>> {
    let rest = topic.strip_prefix("$iothub/methods/res/")?;
    let (status, query) = rest.split_once('/')?;
    Some(ResponseTopic {
        status: status.parse().ok()?,
        rid: request_id(query)?,
    })
}

/// Forwards a client's method response to the caller.
pub(super) fn on_response(
    client: &mut IotHub,
    link: &Link,
    topic: ResponseTopic<'_>,
    payload: &[u8],
) {
    match client.features.methods.take(topic.rid) {
        Some(reply) => reply.send(topic.status, payload.to_vec()),
        None => {
            let peer = &link.peer;
            let id = client.identity();
            let hub = client.session.hub_label();
            tracing::debug!(hub, %peer, %id, "method response matches no pending request");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topic_has_five_segments_whatever_the_name() {
        assert_eq!(topic("reboot", 31), "$iothub/methods/POST/reboot/?$rid=1f");
        let escaped = topic("a/b ?ä+#%\\\n", 1);
        let name = "a%2Fb%20%3F%C3%A4%2B%23%25%5C%0A";
        assert_eq!(escaped, format!("$iothub/methods/POST/{name}/?$rid=1"));
        assert_eq!(escaped.split('/').count(), 5);
    }

    /// Extracts the name as the SDKs do: `retrieveDeviceMethodRidInfo` of `iothubtransport_mqtt_common.c`,
    /// `HandleIncomingMethodPostAsync` of `MqttTransportHandler.cs`, `getMethodName` of `TopicParser.java`,
    /// `_parseMessage` of `mqtt.ts` and `get_method_name_from_topic` of `mqtt_topic_iothub.py`.
    #[test]
    fn every_sdk_finds_the_name_that_was_called() {
        for name in [
            "reboot",
            "thermostat1*getMaxMinReport",
            "a!$&'(),:;=@~-._[]|^`{}\"<>",
        ] {
            let topic = topic(name, 0xa1);
            let levels: Vec<_> = topic.split('/').collect();
            assert_eq!((levels.len(), levels[3]), (5, name));
            // C# skips six characters; C and Java search for the prefix.
            assert_eq!(&levels[4][6..], "a1");
            let decoded = percent_encoding::percent_decode_str(levels[3]);
            assert_eq!(decoded.decode_utf8().unwrap(), name, "Python");
        }
    }

    #[test]
    fn unknown_request_ids_match_no_call() {
        let mut open = PendingMethods::default();
        for rid in ["1", "", "x", "-1", "ffffffffffffffffff"] {
            assert!(open.take(rid).is_none(), "{rid}");
        }
    }
}
