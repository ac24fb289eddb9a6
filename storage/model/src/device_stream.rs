//! Device streams: the hub relays between a service's WebSocket and a device's.
//!
//! Source: IoT Hub developer guide, "IoT Hub device streams (preview)".

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use serde::{Serialize, Serializer};
use thiserror::Error;

use crate::excerpt::shorten;
use crate::id::{HubId, Identity, NodeId};
use crate::time::Timestamp;

/// The module id of `roost agent`. It may authenticate with its device's credentials.
pub const AGENT_MODULE: &str = "roost-agent";
/// The HTTP header and topic parameter with which both ends agree to carry many connections in one stream. Its value
/// is the version of that protocol.
pub const MULTIPLEX_PARAMETER: &str = "roost-tunnel";

/// Identifies a stream within its hub; later streams have greater ids. Written as 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct StreamId(pub u64);

/// The error returned when parsing a [`StreamId`] fails.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("invalid stream id {0:?}: must be 16 hexadecimal digits")]
pub struct InvalidStreamId(String);

/// One end of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Side {
    Service,
    Device,
}

/// The path at which one end opens its WebSocket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct BridgePath {
    pub hub: HubId,
    /// The node that received the service's request and holds the tokens.
    pub node: NodeId,
    pub stream: StreamId,
    pub side: Side,
}

/// The description of a stream in listings and events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Encode, Decode)]
#[serde(rename_all = "camelCase")]
pub struct StreamSummary {
    #[serde(serialize_with = "as_text")]
    pub id: StreamId,
    /// The device, or `device/module`.
    #[serde(serialize_with = "as_text")]
    pub target: Identity,
    /// The name that the service gave it.
    pub name: String,
    /// The policy that signed the request.
    pub policy: String,
    /// The address of the service's WebSocket, once that is open.
    pub service_peer: Option<String>,
    /// The address of the device's WebSocket, once that is open.
    pub device_peer: Option<String>,
    #[serde(serialize_with = "as_iso")]
    pub requested_at: Timestamp,
    pub bytes_to_device: u64,
    pub bytes_from_device: u64,
    #[serde(flatten)]
    pub end: Option<StreamEnd>,
}

/// How a stream ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Encode, Decode)]
#[serde(rename_all = "camelCase")]
pub struct StreamEnd {
    /// One word, such as `service` or `revoked`.
    pub cause: String,
    pub reason: String,
    pub duration_ms: u64,
}

/// Returns whether this is the module of `roost agent`.
pub fn is_agent(identity: &Identity) -> bool {
    let module = identity.module.as_ref();
    module.is_some_and(|module| module.as_str() == AGENT_MODULE)
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for StreamId {
    type Err = InvalidStreamId;

    fn from_str(text: &str) -> Result<Self, InvalidStreamId> {
        let is_hex = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let number = u64::from_str_radix(text, 16).ok().filter(|_| is_hex);
        number
            .map(StreamId)
            .ok_or_else(|| InvalidStreamId(shorten(text, 64).to_owned()))
    }
}

impl Side {
    /// Returns the name used in paths and messages.
    pub const fn name(self) -> &'static str {
        match self {
            Side::Service => "service",
            Side::Device => "device",
        }
    }

    #[must_use]
    pub const fn other(self) -> Side {
        match self {
            Side::Service => Side::Device,
            Side::Device => Side::Service,
        }
    }
}

impl BridgePath {
    /// Reads the segments after `/bridges`.
    pub fn from_segments([hub, node, stream, side]: [&str; 4]) -> Option<Self> {
        let mut sides = [Side::Service, Side::Device].into_iter();
        Some(Self {
            hub: HubId(hub.parse().ok()?),
            node: NodeId(node.parse().ok()?),
            stream: stream.parse().ok()?,
            side: sides.find(|known| known.name() == side)?,
        })
    }

    /// Returns the URL at `host`, with port 443 unless `host` has one: the C SDK dials port 0 when the URL names none.
    pub fn url(&self, host: &str) -> String {
        let port = host.rsplit_once(':');
        let has_port = port.is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        format!("wss://{host}{}{self}", if has_port { "" } else { ":443" })
    }
}

impl fmt::Display for BridgePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hub = self.hub.0;
        let node = self.node.0;
        let side = self.side.name();
        write!(f, "/bridges/{hub}/{node}/{}/{side}", self.stream)
    }
}

fn as_text<S: Serializer>(value: &impl fmt::Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}

fn as_iso<S: Serializer>(time: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&time.to_iso())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bridge_url_always_includes_a_port() {
        let path = BridgePath::from_segments(["0", "2", "00000000000000ff", "device"]).unwrap();
        for (host, authority) in [
            ("hub.example.com", "hub.example.com:443"),
            ("hub:8443", "hub:8443"),
            ("[::1]", "[::1]:443"),
        ] {
            let expected = format!("wss://{authority}/bridges/0/2/00000000000000ff/device");
            assert_eq!(path.url(host), expected);
        }
    }

    #[test]
    fn a_stream_id_has_sixteen_hex_digits() {
        for text in ["", "ff", "+00000000000000f", "00000000000000fg"] {
            assert!(text.parse::<StreamId>().is_err(), "{text}");
        }
    }
}
