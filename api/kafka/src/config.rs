//! The `[kafka]` table of the configuration.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// Settings of a node's listener for Kafka clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct KafkaConfig {
    /// Addresses for Kafka clients, over TLS. Empty: the listener is off.
    pub listen: Vec<SocketAddr>,
    /// The port that clients are told to dial. Set it if a load balancer or a container maps the listener to another port.
    pub advertised_port: Option<u16>,
    /// Maximum number of open connections. Excess ones wait in the listen backlog.
    pub max_connections: usize,
}

impl KafkaConfig {
    /// The customary port of Kafka over TLS.
    pub const USUAL_PORT: u16 = 9093;

    /// Returns the port that clients dial, or `None` if the listener is off.
    pub fn client_port(&self) -> Option<u16> {
        let address = self.listen.first()?;
        Some(self.advertised_port.unwrap_or(address.port()))
    }
}

impl Default for KafkaConfig {
    fn default() -> Self {
        Self {
            listen: Vec::new(),
            advertised_port: None,
            max_connections: 4096,
        }
    }
}
