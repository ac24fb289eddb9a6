//! The transports below MQTT.

use roost_edge::Protocol;

/// How the bytes of a connection reach this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Tls,
    Tunnel,
    /// TCP without TLS, which only plain MQTT clients may use.
    Plaintext,
}

impl Transport {
    pub(crate) fn protocol(self) -> Protocol {
        match self {
            Self::Tls | Self::Plaintext => Protocol::Mqtt,
            Self::Tunnel => Protocol::MqttWebSocket,
        }
    }

    /// Returns the metric label.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Tls => "tls",
            Self::Tunnel => "websocket",
            Self::Plaintext => "plaintext",
        }
    }
}
