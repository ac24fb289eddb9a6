//! The requests that protocols hand to the edge.

use std::fmt;

use roost_actors::{Claim, Credential};
use roost_model::{CertificateChain, DeviceId, Event, Identity, ModuleId, history, plain};

/// A device wants to be attached.
#[derive(Debug, Clone)]
pub struct ConnectRequest {
    /// The identity that the client claims.
    pub identity: Identity,
    /// The hub's name as the device wrote it.
    pub host: String,
    /// The credential for that claim.
    pub credential: Credential,
    /// How it speaks.
    pub protocol: Protocol,
    /// Where it comes from, for logs and the identity's history.
    pub peer: String,
    /// The Plug and Play model that it announces.
    pub model_id: Option<String>,
    /// Whether it wants a fresh session.
    pub clean_session: bool,
    /// The event that is stored when its connection is lost.
    pub will: Option<Event>,
}

/// What only some clients send with a [`ConnectRequest`].
#[derive(Debug, Clone, Default)]
pub struct ConnectOptions {
    pub(crate) auth_chain: Option<String>,
    pub(crate) is_multiplexed: bool,
}

/// What a plain MQTT device proves itself with.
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

/// The connection of a plain MQTT device.
#[derive(Debug, Clone, Default)]
pub struct PlainOptions {
    /// Makes the connection a module of the device, which lives as long as its session.
    pub client_id: Option<ModuleId>,
    /// From [`Publish::into_will`](roost_model::plain::Publish::into_will).
    pub will: Option<Event>,
    /// Where it comes from.
    pub peer: String,
    pub websocket: bool,
    /// Without it, a delayed will of the session that this one replaces is not published.
    pub clean_start: bool,
}

/// Telemetry of a device that has no session.
#[derive(Debug, Clone)]
pub struct SendRequest {
    /// The identity that the client claims.
    pub identity: Identity,
    /// The hub's name as the device wrote it.
    pub host: String,
    /// The credential for that claim.
    pub credential: Credential,
    /// Where it comes from, for logs.
    pub peer: String,
    /// Stored all together, or not at all.
    pub events: Vec<Event>,
}

/// How a device speaks.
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

/// How a connection ended, as seen from here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Departure {
    /// The device said goodbye.
    Clean,
    /// It did not: its will is published.
    Lost,
}

impl ConnectOptions {
    /// The devices from the identity up to the gateway that connects for it, as the gateway names them.
    #[must_use]
    pub fn auth_chain(self, chain: impl Into<String>) -> Self {
        Self {
            auth_chain: Some(chain.into()),
            ..self
        }
    }

    /// Whether the device shares its connection with others. Then it waits for a busy hub instead of being refused.
    #[must_use]
    pub fn multiplexed(self, is_multiplexed: bool) -> Self {
        Self {
            is_multiplexed,
            ..self
        }
    }
}

impl Authenticated {
    /// The name of its profile.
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

    /// The number under which the session table keeps it; never reused.
    pub(crate) fn code(self) -> u8 {
        match self {
            Protocol::Mqtt => 1,
            Protocol::MqttWebSocket => 2,
            Protocol::Https => 3,
            Protocol::Amqp => 4,
            Protocol::AmqpWebSocket => 5,
        }
    }

    /// The protocol that the session table keeps under a number.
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
