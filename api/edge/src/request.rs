//! The requests that protocols hand to the edge.

use std::fmt;

use roost_actors::{Claim, Credential};
use roost_model::{CertificateChain, DeviceId, Event, Identity, ModuleId, history, plain};

/// A device's request to open a session.
#[derive(Debug, Clone)]
pub struct ConnectRequest {
    /// The identity that the client claims.
    pub identity: Identity,
    /// The hub's host name as sent by the device.
    pub host: String,
    /// The credential for that claim.
    pub credential: Credential,
    pub protocol: Protocol,
    /// The client's address, for logs and the identity's history.
    pub peer: String,
    /// The Plug and Play model id that the device announces.
    pub model_id: Option<String>,
    /// Whether the client requests a clean session.
    pub clean_session: bool,
    /// The event to store if the connection is lost.
    pub will: Option<Event>,
    /// The chain of devices from the identity up to its gateway, as claimed by the gateway.
    pub auth_chain: Option<String>,
    /// Whether the device shares its connection. If so, it waits for a busy hub instead of being refused.
    pub is_multiplexed: bool,
}

/// The credential of a plain MQTT device.
pub enum Secret {
    Password(Vec<u8>),
    Certificate(CertificateChain),
}

/// A plain MQTT device whose secret has been checked.
#[derive(Debug)]
pub struct Authenticated {
    pub(crate) device: DeviceId,
    pub(crate) profile: String,
    pub(crate) claim: Claim,
    pub(crate) credential: Credential,
}

/// The connection options of a plain MQTT device.
#[derive(Debug, Clone, Default)]
pub struct PlainOptions {
    /// If set, the connection is represented by a temporary module with this id, which exists as long as the session.
    pub client_id: Option<ModuleId>,
    /// The will message.
    pub will: Option<Event>,
    /// The client's address.
    pub peer: String,
    pub websocket: bool,
    /// If `false`, the delayed will of the session that this one replaces is not published.
    pub clean_start: bool,
}

/// Telemetry of a device that has no session.
#[derive(Debug, Clone)]
pub struct SendRequest {
    /// The identity that the client claims.
    pub identity: Identity,
    /// The hub's host name as sent by the device.
    pub host: String,
    /// The credential for that claim.
    pub credential: Credential,
    /// The client's address, for logs.
    pub peer: String,
    /// The events, which are stored atomically.
    pub events: Vec<Event>,
}

/// The protocol of a device's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// MQTT 3.1.1 over TLS.
    Mqtt,
    /// MQTT 3.1.1 over WebSocket.
    MqttWebSocket,
    /// HTTPS requests.
    Https,
    /// AMQP 1.0 over TLS.
    Amqp,
    /// AMQP 1.0 over WebSocket.
    AmqpWebSocket,
}

/// How a connection ended, as observed by this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Departure {
    /// The device disconnected gracefully.
    Clean,
    /// The connection was lost, so the device's will is published.
    Lost,
}

impl Authenticated {
    /// Returns the name of the device's profile.
    pub fn profile(&self) -> &str {
        &self.profile
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

// === impl Protocol ===

impl Protocol {
    pub(crate) const ALL: [Protocol; 5] = [
        Protocol::Mqtt,
        Protocol::MqttWebSocket,
        Protocol::Https,
        Protocol::Amqp,
        Protocol::AmqpWebSocket,
    ];

    /// Returns the code stored in the session table. Codes are never reused.
    pub(crate) fn code(self) -> u8 {
        match self {
            Protocol::Mqtt => 1,
            Protocol::MqttWebSocket => 2,
            Protocol::Https => 3,
            Protocol::Amqp => 4,
            Protocol::AmqpWebSocket => 5,
        }
    }

    /// Returns the protocol for a code from the session table.
    pub fn from_code(code: u8) -> Option<Self> {
        match code {
            plain::PROTOCOL => Some(Protocol::Mqtt),
            plain::WEBSOCKET_PROTOCOL => Some(Protocol::MqttWebSocket),
            _ => Protocol::ALL
                .into_iter()
                .find(|protocol| protocol.code() == code),
        }
    }

    /// A short name for logs and metric labels.
    pub fn name(self) -> &'static str {
        history::protocol_name(self.code())
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
