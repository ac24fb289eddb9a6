//! Link addresses, which name the AMQP node that a client sends to or receives from.
//!
//! SDKs write the same node as `/devices/d/twin`, `amqps://hub/devices/d/twin` or `amqps://hub:5671/devices/d/twin`, in
//! varying letter case. C# and the service SDK of Node.js percent-encode ids, all others leave them unencoded: see
//! [`IdEncoding`]. Source: azure-iot-sdk-node, `device/transport/amqp/src/amqp.ts`; azure-iot-sdk-c,
//! `iothub_service_client/src/iothub_messaging_ll.c`.

mod device_nodes;

use percent_encoding::percent_decode_str;
use roost_model::{DeviceId, Identity, ModuleId, PartitionId};

use crate::codec::Map;
pub(crate) use device_nodes::DeviceNode;

/// An AMQP node (the source or target of a link) of the hub.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    /// `$cbs`, which receives tokens.
    Cbs,
    /// `$management`, which serves the event stream's metadata.
    Management,
    /// A node of a device or module.
    Device(Identity, DeviceNode),
    /// Cloud-to-device messages from a back end. Each message names its recipient.
    Commands,
    /// Feedback about those messages.
    Feedback,
    /// Files that devices have uploaded.
    FileNotifications,
    /// One partition of the event stream.
    Events(EventsNode),
    /// A path under `messages/events`. The client is redirected to the stream's Event Hubs-compatible name.
    Redirected(String),
}

/// A partition, read for a consumer group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EventsNode {
    /// The stream's Event Hubs-compatible name, as the client wrote it.
    pub(crate) entity: String,
    pub(crate) group: String,
    pub(crate) partition: PartitionId,
}

/// How a client writes the ids of devices and modules into addresses. `a%3Ab` is a valid id, and also the encoded form
/// of `a:b`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IdEncoding {
    /// Percent-encoded.
    Encoded,
    /// Unencoded.
    Plain,
}

// === impl IdEncoding ===

impl IdEncoding {
    /// Infers the encoding from the client version in the link properties, if there is one. Source:
    /// azure-iot-sdk-csharp, `AmqpIotSession.cs` (`BuildLinkAddress`), `ServiceClient.cs` (`SendAsync`);
    /// azure-iot-sdk-node, `amqp.ts` of `azure-iothub` (`send`).
    pub(crate) fn of(properties: Option<&Map>) -> Option<IdEncoding> {
        const ENCODING_SDKS: [&str; 3] = [".NET/", "Microsoft.Azure.Devices/", "azure-iothub/"];
        let version = properties?.get("com.microsoft:client-version")?;
        let version = version.as_text()?;
        let encodes = ENCODING_SDKS
            .iter()
            .any(|product| version.starts_with(product));
        Some(if encodes {
            IdEncoding::Encoded
        } else {
            IdEncoding::Plain
        })
    }
}

// === impl Address ===

impl Address {
    /// Parses an address with percent-encoded ids. Returns `None` if it is not a node of a hub.
    pub(crate) fn parse(text: &str) -> Option<Address> {
        Address::parse_with(text, IdEncoding::Encoded)
    }

    /// Parses an address whose ids use the given encoding.
    pub(crate) fn parse_with(text: &str, id_encoding: IdEncoding) -> Option<Address> {
        let path = path_of(text);
        let segments: Vec<&str> = path.split('/').collect();
        let segment_is = |index: usize, word: &str| {
            segments
                .get(index)
                .is_some_and(|segment| segment.eq_ignore_ascii_case(word))
        };
        match segments.len() {
            1 if segment_is(0, "$cbs") => Some(Address::Cbs),
            1 if segment_is(0, "$management") => Some(Address::Management),
            _ if segment_is(0, "devices") => parse_device_address(&segments[1..], id_encoding),
            2 if segment_is(0, "messages") && segment_is(1, "devicebound") => {
                Some(Address::Commands)
            }
            3 if segment_is(0, "messages") && segment_is(1, "servicebound") => match () {
                () if segment_is(2, "feedback") => Some(Address::Feedback),
                () if segment_is(2, "filenotifications")
                    || segment_is(2, "fileuploadnotifications") =>
                {
                    Some(Address::FileNotifications)
                }
                () => None,
            },
            _ if segment_is(0, "messages") && segment_is(1, "events") => {
                Some(Address::Redirected(segments[2..].join("/")))
            }
            2 if segment_is(1, "$management") => Some(Address::Management),
            5 if segment_is(1, "consumergroups") && segment_is(3, "partitions") => {
                let partition = segments[4].parse().ok().map(PartitionId)?;
                Some(Address::Events(EventsNode {
                    entity: percent_decode(segments[0])?,
                    group: percent_decode(segments[2])?,
                    partition,
                }))
            }
            _ => None,
        }
    }
}

/// Returns the host of an absolute address, with its port; empty for a relative one.
pub(crate) fn host(text: &str) -> &str {
    let rest = text.split_once("://").map_or("", |(_, rest)| rest);
    rest.split('/').next().unwrap_or_default()
}

/// Strips the scheme, the authority, and leading and trailing slashes.
fn path_of(text: &str) -> &str {
    let path = match text.split_once("://") {
        Some((_, rest)) => rest.split_once('/').map_or("", |(_, path)| path),
        None => text,
    };
    path.trim_matches('/')
}

fn parse_device_address(segments: &[&str], id_encoding: IdEncoding) -> Option<Address> {
    let id = |segment: &str| match id_encoding {
        IdEncoding::Encoded => percent_decode(segment),
        IdEncoding::Plain => Some(segment.to_owned()),
    };
    let (device, rest) = segments.split_first()?;
    let device = DeviceId::parse(&id(device)?).ok()?;
    let (identity, rest) = match rest {
        [word, module, rest @ ..] if word.eq_ignore_ascii_case("modules") => {
            let module = ModuleId::parse(&id(module)?).ok()?;
            (Identity::module(device, module), rest)
        }
        rest => (Identity::device(device), rest),
    };
    Some(Address::Device(identity, DeviceNode::parse(rest)?))
}

/// Returns the first path segment, where Event Hubs producers put the stream's name.
pub(crate) fn entity(text: &str) -> &str {
    path_of(text).split('/').next().unwrap_or_default()
}

/// Returns the device node in an address, whichever device it names.
pub(crate) fn device_node(text: &str) -> Option<DeviceNode> {
    let node = |id_encoding| match Address::parse_with(text, id_encoding)? {
        Address::Device(_, node) => Some(node),
        _ => None,
    };
    [IdEncoding::Encoded, IdEncoding::Plain]
        .into_iter()
        .find_map(node)
}

/// Returns the recipient named in a cloud-to-device message's `to` address, `/devices/{id}/messages/devicebound`.
pub(crate) fn message_target(to: &str, id_encoding: IdEncoding) -> Option<Identity> {
    match Address::parse_with(to, id_encoding)? {
        Address::Device(identity, DeviceNode::DeviceBound) => Some(identity),
        _ => None,
    }
}

fn percent_decode(segment: &str) -> Option<String> {
    let text = percent_decode_str(segment).decode_utf8().ok()?;
    (!text.is_empty()).then(|| text.into_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn service_addresses_are_case_insensitive() {
        for (text, address) in [
            ("$cbs", Address::Cbs),
            ("$management", Address::Management),
            ("amqps://h:5671/roost/$management", Address::Management),
            ("/messages/devicebound", Address::Commands),
            ("amqps://h/messages/deviceBound", Address::Commands),
            ("/messages/serviceBound/feedback", Address::Feedback),
            ("/messages/servicebound/feedback", Address::Feedback),
            (
                "/messages/serviceBound/filenotifications",
                Address::FileNotifications,
            ),
            (
                "amqps://h/messages/events/$management",
                Address::Redirected("$management".into()),
            ),
        ] {
            assert_eq!(Address::parse(text), Some(address), "{text}");
        }
    }

    #[test]
    fn a_partition_address_names_a_consumer_group() {
        let node = |entity: &str, group: &str, partition| {
            Some(Address::Events(EventsNode {
                entity: entity.into(),
                group: group.into(),
                partition: PartitionId(partition),
            }))
        };
        for (text, address) in [
            (
                "hub/ConsumerGroups/$Default/Partitions/0",
                node("hub", "$Default", 0),
            ),
            (
                "amqps://h:5671/hub/consumergroups/$default/partitions/15",
                node("hub", "$default", 15),
            ),
            ("hub/ConsumerGroups/$Default/Partitions/x", None),
            ("hub/ConsumerGroups/$Default/Partitions/-1", None),
        ] {
            assert_eq!(Address::parse(text), address, "{text}");
        }
    }

    #[test]
    fn unknown_addresses_are_rejected() {
        for text in [
            "",
            "/",
            "devices",
            "/devices/d",
            "/devices/d/streams/x",
            "/devices//messages/events",
            "/devices/d e/twin",
            "/devices/d/modules/m",
            "/messages/serviceBound/x",
            "amqps://h",
            "$cbs/x",
        ] {
            assert_eq!(Address::parse(text), None, "{text}");
        }
    }

    #[test]
    fn the_target_of_a_message_is_a_device_or_a_module() {
        let to = "/devices/a%40b/messages/devicebound";
        let target = |id_encoding| message_target(to, id_encoding).unwrap().to_string();
        assert_eq!(target(IdEncoding::Encoded), "a@b");
        assert_eq!(target(IdEncoding::Plain), "a%40b");
        let other = message_target("/devices/a/messages/events", IdEncoding::Plain);
        assert_eq!(other, None);
    }

    #[test]
    fn the_client_version_determines_the_id_encoding() {
        let of = |version: &'static str| {
            IdEncoding::of(Some(
                &Map::new().symbol("com.microsoft:client-version", version),
            ))
        };
        assert_eq!(of(".NET/1.42.3 (.NET 8.0)"), Some(IdEncoding::Encoded));
        assert_eq!(
            of("Microsoft.Azure.Devices/1.41.0"),
            Some(IdEncoding::Encoded)
        );
        assert_eq!(of("azure-iothub/1.16.6"), Some(IdEncoding::Encoded));
        assert_eq!(
            of("azure-iot-device/1.18.4 (node v20)"),
            Some(IdEncoding::Plain)
        );
        assert_eq!(IdEncoding::of(None), None);
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in "(amqps?://|/|devices|messages|%|[a-zA-Z0-9$%])*") {
            let _ = Address::parse(&text);
        }
    }
}
