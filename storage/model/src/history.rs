//! The last connections of a device or module.

use bincode::{Decode, Encode};

use crate::event::{AuthKind, AuthMethod};
use crate::grant::Grant;
use crate::id::{ConnectionEpoch, DeviceId, ModuleId, NodeId};
use crate::identity::DetachReason;
use crate::time::Timestamp;

/// The number of connections that are kept for each identity.
pub const KEPT_CONNECTIONS: usize = 20;

/// Close reasons that add detail to a connection's [`DetachReason`].
pub type CloseCauses = std::collections::BTreeMap<ConnectionEpoch, String>;

/// One connection.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Connection {
    pub epoch: ConnectionEpoch,
    pub from: Timestamp,
    /// The node that held the socket.
    pub node: NodeId,
    /// The client's address; empty if it is not known.
    pub peer: String,
    /// See [`protocol_name`].
    pub protocol: u8,
    pub credential: CredentialKind,
    /// The client id of a plain MQTT device that may have many connections.
    pub client: Option<ModuleId>,
    /// When and why the connection ended; `None` while it is open.
    pub end: Option<(Timestamp, ConnectionEnd)>,
}

/// The kind of credential that authenticated a connection. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum CredentialKind {
    Key,
    Thumbprint,
    Authority,
    Policy(String),
    Password,
    Gateway(DeviceId),
}

/// Why a connection ended.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ConnectionEnd {
    Detached(DetachReason),
    /// A newer connection from this address, at this node, took over.
    Replaced(String, NodeId),
}

/// Returns the name of a session's protocol code.
pub const fn protocol_name(code: u8) -> &'static str {
    match code {
        1 => "mqtt",
        2 => "mqtt-ws",
        3 => "https",
        4 => "amqp",
        5 => "amqp-ws",
        crate::plain::PROTOCOL => "plain-mqtt",
        crate::plain::WEBSOCKET_PROTOCOL => "plain-mqtt-ws",
        _ => "unknown",
    }
}

impl CredentialKind {
    pub fn of(auth: AuthMethod, grant: &Grant) -> Self {
        match (grant, auth.kind) {
            (Grant::Own, AuthKind::Sas) => Self::Key,
            (Grant::Own, AuthKind::X509) => Self::Thumbprint,
            (Grant::Authority(_), _) => Self::Authority,
            (Grant::Policy { name, .. }, _) => Self::Policy(name.clone()),
            (Grant::Password, _) => Self::Password,
            (Grant::Gateway(grant), _) => Self::Gateway(grant.gateway.clone()),
        }
    }

    /// Returns the kind, and the policy's or gateway's name.
    pub fn describe(&self) -> (&'static str, Option<&str>) {
        match self {
            Self::Key => ("key", None),
            Self::Thumbprint => ("thumbprint", None),
            Self::Authority => ("certificateAuthority", None),
            Self::Policy(name) => ("policy", Some(name)),
            Self::Password => ("password", None),
            Self::Gateway(gateway) => ("gateway", Some(gateway.as_str())),
        }
    }
}

impl ConnectionEnd {
    /// Returns `replaced`, or the name of the [`DetachReason`].
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Detached(reason) => reason.name(),
            Self::Replaced(..) => "replaced",
        }
    }
}
