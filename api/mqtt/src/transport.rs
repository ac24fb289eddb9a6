//! The transports below MQTT.

use std::rc::Rc;

use roost_edge::{Protocol, TlsSuite};
use roost_model::x509::InvalidChain;
use roost_model::{CertificateChain, shorten};

/// A client's certificate chain, or the reason it is invalid.
pub(crate) type Certificates = Result<CertificateChain, InvalidChain>;

/// What the transport knows about a client.
pub(crate) struct Client {
    pub(crate) peer: Rc<str>,
    pub(crate) certificates: Option<Certificates>,
    /// The server name (SNI) from the TLS handshake.
    pub(crate) server_name: Option<String>,
    pub(crate) tls_suite: Option<TlsSuite>,
}

/// How the bytes of a connection reach this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Tls,
    Tunnel,
    /// TCP without TLS, which only plain MQTT clients may use.
    Plaintext,
}

impl Client {
    pub(crate) fn new(peer: impl Into<Rc<str>>, certificates: Option<Certificates>) -> Self {
        Self {
            peer: peer.into(),
            certificates,
            server_name: None,
            tls_suite: None,
        }
    }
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

/// Shortens a client id or user name for the log. The ids of a device and its module fit.
pub(crate) fn truncate_id(id: &str) -> String {
    shorten(id, 260).to_owned()
}
