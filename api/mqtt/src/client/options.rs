//! The options of a client connection.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustls_pki_types::ServerName;

/// Quality of service. A hub does not support QoS 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum QoS {
    #[default]
    AtMostOnce,
    AtLeastOnce,
}

impl QoS {
    pub(super) fn bits(self) -> u8 {
        match self {
            Self::AtMostOnce => 0,
            Self::AtLeastOnce => 1,
        }
    }

    /// Converts a SUBACK return code. Returns `None` for a refusal.
    pub(super) fn from_grant(code: u8) -> Option<Self> {
        match code {
            0 => Some(Self::AtMostOnce),
            1 => Some(Self::AtLeastOnce),
            _ => None,
        }
    }
}

/// The broker's address and the fields of CONNECT.
#[derive(Clone)]
pub struct ConnectOptions {
    /// `host:port`.
    pub address: String,
    /// The TLS settings, or `None` for plaintext.
    pub tls: Option<Tls>,
    pub client_id: String,
    pub username: Option<String>,
    pub password: Option<String>,
    pub clean_session: bool,
    /// Seconds after which a PINGREQ is sent if nothing else was; 0 turns it off.
    pub keep_alive: u16,
    pub will: Option<Will>,
    /// Maximum number of unacknowledged QoS 1 messages, from 1 to 60,000.
    pub window: usize,
    /// Maximum number of received messages that are queued until the caller reads them.
    pub message_queue: usize,
    /// Largest packet that is accepted from the broker, in bytes.
    pub max_packet: usize,
    /// The total timeout for connecting, the TLS handshake and receiving CONNACK.
    pub timeout: Duration,
}

/// The TLS settings of a connection.
#[derive(Debug, Clone)]
pub struct Tls {
    pub config: Arc<rustls::ClientConfig>,
    /// Name or address that the broker's certificate must be for.
    pub server_name: ServerName<'static>,
}

/// The message that the broker publishes if the connection is lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Will {
    pub topic: String,
    pub payload: Bytes,
    pub qos: QoS,
    pub retain: bool,
}

impl ConnectOptions {
    /// Creates default options: plaintext, a clean session, a 60 s keep-alive, a window of 128 and a 30 s timeout.
    pub fn new(address: impl Into<String>, client_id: impl Into<String>) -> Self {
        Self {
            address: address.into(),
            tls: None,
            client_id: client_id.into(),
            username: None,
            password: None,
            clean_session: true,
            keep_alive: 60,
            will: None,
            window: 128,
            message_queue: 256,
            max_packet: 512 * 1024,
            timeout: Duration::from_secs(30),
        }
    }
}

impl fmt::Debug for ConnectOptions {
    /// Omits the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectOptions")
            .field("address", &self.address)
            .field("tls", &self.tls.is_some())
            .field("client_id", &self.client_id)
            .field("username", &self.username)
            .field("clean_session", &self.clean_session)
            .field("keep_alive", &self.keep_alive)
            .field("window", &self.window)
            .finish_non_exhaustive()
    }
}
