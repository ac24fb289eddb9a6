//! The `[amqp]` table of the configuration.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Port of AMQP over TLS; every SDK has it built in.
const TLS_PORT: u16 = 5671;

/// Settings of the AMQP edge of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AmqpConfig {
    /// Addresses of AMQP 1.0 over TLS. May be empty if clients use only WebSocket.
    pub listen: Vec<SocketAddr>,
    /// Unix domain socket on which the HTTPS listener hands over WebSocket byte streams.
    /// None: AMQP over WebSocket is off.
    pub tunnel_socket: Option<PathBuf>,
    /// Timeout for the TLS handshake, and again for SASL and `open`.
    #[serde(with = "humantime_serde")]
    pub handshake_timeout: Duration,
    /// Time after the handshake within which the client must authenticate: with a password, a token on `$cbs`, or a
    /// certificate and a device's first link. It starts again when a connection has no valid credential left.
    #[serde(with = "humantime_serde")]
    pub proof_timeout: Duration,
    /// Idle time after which a client is disconnected. Half of it is advertised.
    #[serde(with = "humantime_serde")]
    pub idle_timeout: Duration,
    /// Maximum number of open connections. Excess ones wait in the listen backlog.
    pub max_connections: usize,
    /// Maximum number of links per connection, over all its sessions. A gateway has about five for each device.
    pub max_links: usize,
    /// Maximum number of tokens per connection.
    pub max_tokens: usize,
    /// Grace period for open connections when the node stops.
    #[serde(with = "humantime_serde")]
    pub shutdown_timeout: Duration,
}

impl Default for AmqpConfig {
    fn default() -> Self {
        Self {
            listen: vec![SocketAddr::V4(SocketAddrV4::new(
                Ipv4Addr::UNSPECIFIED,
                TLS_PORT,
            ))],
            tunnel_socket: None,
            handshake_timeout: Duration::from_secs(30),
            proof_timeout: Duration::from_secs(120),
            idle_timeout: Duration::from_secs(240),
            max_connections: 65_536,
            max_links: 65_536,
            max_tokens: 16_384,
            shutdown_timeout: Duration::from_secs(4),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_table_gives_the_defaults() {
        let config: AmqpConfig = toml::from_str("").unwrap();
        assert_eq!(config, AmqpConfig::default());
    }

    #[test]
    fn durations_are_parsed_from_strings_and_unknown_keys_are_refused() {
        let config: AmqpConfig = toml::from_str("idle_timeout = \"5s\"").unwrap();
        assert_eq!(config.idle_timeout, Duration::from_secs(5));
        assert!(toml::from_str::<AmqpConfig>("idle_timeouts = \"5s\"").is_err());
    }

    #[test]
    fn the_defaults_round_trip() {
        let text = toml::to_string(&AmqpConfig::default()).unwrap();
        assert_eq!(
            toml::from_str::<AmqpConfig>(&text).unwrap(),
            AmqpConfig::default()
        );
    }
}
