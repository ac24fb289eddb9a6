//! The table of the AMQP nodes (link sources and targets) that a device can attach to. Their handlers are in
//! `connection::feature`.

use roost_model::limits::MAX_CONFIGURABLE_TWIN_BYTES;
use roost_model::{Channel, Limits};

use crate::codec::Role;

/// The path, limits and permitted links of one node.
pub(crate) struct NodeSpec {
    /// The address after `/devices/{device}[/modules/{module}]`, in any letter case.
    path: &'static [&'static str],
    /// The metrics label for links to this node.
    pub(crate) label: &'static str,
    /// Maximum total body size of a message from the client, or `None` if the client may not send.
    pub(crate) max_body_bytes: Option<fn(&Limits) -> usize>,
    /// Whether the hub answers each message from the client.
    pub(crate) takes_requests: bool,
    /// Whether only modules, and not devices, may attach a receiving link.
    only_modules_receive: bool,
    /// The channel to which a receiving link subscribes.
    channel: Option<Channel>,
}

macro_rules! device_nodes {
    ($($(#[$doc:meta])* $node:ident { $($field:ident: $value:expr,)* })*) => {
        /// A node of a device or module.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub(crate) enum DeviceNode {
            $($(#[$doc])* $node,)*
        }

        impl DeviceNode {
            const ALL: &[DeviceNode] = &[$(DeviceNode::$node),*];

            pub(crate) fn spec(self) -> &'static NodeSpec {
                match self {
                    $(DeviceNode::$node => &const { NodeSpec { $($field: $value),* } },)*
                }
            }
        }
    };
}

device_nodes! {
    /// Telemetry. Modules also receive their input messages from this node.
    Events {
        path: &["messages", "events"],
        label: "telemetry",
        max_body_bytes: Some(|limits| limits.max_batch_bytes.max(limits.max_message_bytes)),
        takes_requests: false,
        only_modules_receive: true,
        channel: None,
    }
    /// Cloud-to-device messages.
    DeviceBound {
        path: &["messages", "devicebound"],
        label: "devicebound",
        max_body_bytes: None,
        takes_requests: false,
        only_modules_receive: false,
        channel: Some(Channel::DeviceBound),
    }
    /// Direct methods.
    Methods {
        path: &["methods", "devicebound"],
        label: "methods",
        max_body_bytes: Some(|limits| limits.max_method_payload_bytes),
        takes_requests: false,
        only_modules_receive: false,
        channel: Some(Channel::Methods),
    }
    /// Requests for device streams. A response needs no body.
    Streams {
        path: &["streams"],
        label: "streams",
        max_body_bytes: Some(|_| 1024),
        takes_requests: false,
        only_modules_receive: false,
        channel: Some(Channel::Streams),
    }
    /// The twin. A separate request subscribes to desired properties, except in old API versions.
    Twin {
        path: &["twin"],
        label: "twin",
        max_body_bytes: Some(|_| MAX_CONFIGURABLE_TWIN_BYTES),
        takes_requests: true,
        only_modules_receive: false,
        channel: None,
    }
}

impl DeviceNode {
    pub(super) fn parse(segments: &[&str]) -> Option<DeviceNode> {
        DeviceNode::ALL.iter().copied().find(|node| {
            let path = node.spec().path;
            let mut pairs = path.iter().zip(segments);
            path.len() == segments.len()
                && pairs.all(|(word, segment)| segment.eq_ignore_ascii_case(word))
        })
    }

    /// Returns the nodes whose address begins with `endpoint`.
    pub(crate) fn under_endpoint(endpoint: &[String]) -> impl Iterator<Item = DeviceNode> {
        DeviceNode::ALL.iter().copied().filter(move |node| {
            let path = node.spec().path;
            let mut pairs = path.iter().zip(endpoint);
            endpoint.len() <= path.len()
                && pairs.all(|(word, segment)| segment.eq_ignore_ascii_case(word))
        })
    }

    /// Returns whether a client may attach a link in this role.
    pub(crate) fn allows_link(self, role: Role, is_module: bool) -> bool {
        match role {
            Role::Sender => self.spec().max_body_bytes.is_some(),
            Role::Receiver => is_module || !self.spec().only_modules_receive,
        }
    }

    /// Returns the channel to which a link in the client's `role` subscribes its device.
    pub(crate) fn channel(self, role: Role) -> Option<Channel> {
        self.spec().channel.filter(|_| role == Role::Receiver)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::Address;

    fn device(identity: &str, node: DeviceNode) -> Option<Address> {
        Some(Address::Device(identity.parse().unwrap(), node))
    }

    #[test]
    fn the_address_forms_of_all_sdks_are_parsed() {
        for (text, identity, node) in [
            ("/devices/d/messages/events", "d", DeviceNode::Events),
            ("amqps://h/devices/d/twin", "d", DeviceNode::Twin),
            (
                "amqps://h:5671/devices/a%2Bb/messages/deviceBound",
                "a+b",
                DeviceNode::DeviceBound,
            ),
            (
                "/devices/D/modules/m/methods/devicebound/",
                "D/m",
                DeviceNode::Methods,
            ),
        ] {
            assert_eq!(Address::parse(text), device(identity, node), "{text}");
        }
    }

    #[test]
    fn every_node_is_found_by_its_whole_path_only() {
        for node in DeviceNode::ALL {
            let path = node.spec().path;
            assert_eq!(DeviceNode::parse(path), Some(*node));
            assert_eq!(DeviceNode::parse(&path[..path.len() - 1]), None);
            assert_eq!(DeviceNode::parse(&[path, &["x"]].concat()), None);
        }
    }

    #[test]
    fn devicebound_is_receive_only_and_only_modules_receive_inputs() {
        let refused = |role, is_module| {
            let nodes = DeviceNode::ALL.iter().copied();
            Vec::from_iter(nodes.filter(|node| !node.allows_link(role, is_module)))
        };
        assert_eq!(refused(Role::Sender, false), [DeviceNode::DeviceBound]);
        assert_eq!(refused(Role::Sender, true), [DeviceNode::DeviceBound]);
        assert_eq!(refused(Role::Receiver, false), [DeviceNode::Events]);
        assert_eq!(refused(Role::Receiver, true), []);
    }
}
