//! `[mqtt]`: the fields of the released [`MqttConfig`], which cannot be extended, plus newer settings.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use roost_mqtt::{MqttConfig, ServeOptions};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MqttSection {
    /// Addresses of MQTT over TLS. May be empty if clients use only WebSocket.
    pub listen: Vec<SocketAddr>,
    /// Addresses of MQTT without TLS, for plain devices of hubs that allow it with `mqtt.plaintext`.
    pub plaintext_listen: Vec<SocketAddr>,
    /// Unix domain socket on which the HTTPS listener hands over WebSocket byte streams.
    pub tunnel_socket: Option<PathBuf>,
    /// Threads that serve connections, 1 or more; a connection stays on one thread.
    pub workers: usize,
    /// PUBLISH packets of one connection that may wait for their acknowledgement, 1 or more.
    /// With that many waiting, the socket is not read.
    pub max_receive: u16,
    /// Time for the TLS handshake, and after it for CONNECT and its authentication.
    #[serde(with = "humantime_serde")]
    pub handshake_timeout: Duration,
    /// Connections of one worker; with that many open, new ones wait in the listen backlog.
    pub max_connections: usize,
    /// TLS handshakes that one worker runs at the same time.
    pub max_handshakes: usize,
    /// Time that open connections get to hand over what they have read when the node stops.
    #[serde(with = "humantime_serde")]
    pub shutdown_timeout: Duration,
}

impl MqttSection {
    /// Converts the section into the listener's configuration and options.
    pub(crate) fn for_listener(&self) -> (MqttConfig, ServeOptions) {
        let config = MqttConfig {
            listen: self.listen.clone(),
            tunnel_socket: self.tunnel_socket.clone(),
            workers: self.workers,
            max_receive: self.max_receive,
            handshake_timeout: self.handshake_timeout,
            max_connections: self.max_connections,
            max_handshakes: self.max_handshakes,
            shutdown_timeout: self.shutdown_timeout,
        };
        let options = ServeOptions::default().plaintext_listen(self.plaintext_listen.clone());
        (config, options)
    }
}

impl Default for MqttSection {
    fn default() -> Self {
        let config = MqttConfig::default();
        Self {
            listen: config.listen,
            plaintext_listen: Vec::new(),
            tunnel_socket: config.tunnel_socket,
            workers: config.workers,
            max_receive: config.max_receive,
            handshake_timeout: config.handshake_timeout,
            max_connections: config.max_connections,
            max_handshakes: config.max_handshakes,
            shutdown_timeout: config.shutdown_timeout,
        }
    }
}
