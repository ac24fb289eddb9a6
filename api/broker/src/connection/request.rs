//! A client's connect request.

use std::time::Duration;

use bytes::Bytes;
use roost_model::CertificateChain;
use roost_model::plain::Publish;

/// A CONNECT packet, with details of its transport.
#[derive(Clone, Default)]
pub struct ConnectRequest {
    /// The user name, `DEVICE` or `DEVICE@HUB`. If it is absent, the certificate's common name identifies the device.
    pub username: Option<String>,
    pub password: Option<Bytes>,
    pub certificates: Option<CertificateChain>,
    /// The name in the TLS handshake (SNI).
    pub server_name: Option<String>,
    /// The MQTT client id. It is never empty: the protocol layer assigns an id to a client that has none.
    pub client_id: String,
    pub clean_start: bool,
    /// The requested lifetime of the session after the connection ends.
    pub session_expiry: Duration,
    pub will: Option<Will>,
    /// The client's address.
    pub peer: String,
    pub transport: Transport,
}

/// The message that is published when a connection is lost.
#[derive(Debug, Clone)]
pub struct Will {
    pub publish: Publish,
    pub delay: Duration,
}

/// How a connection reaches the node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Transport {
    #[default]
    Tls,
    WebSocket,
    Plaintext,
}

/// Omits the password.
impl std::fmt::Debug for ConnectRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectRequest")
            .field("username", &self.username)
            .field("client_id", &self.client_id)
            .field("peer", &self.peer)
            .finish_non_exhaustive()
    }
}
