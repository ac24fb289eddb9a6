//! Binds the sockets of the MQTT server.

use std::net::SocketAddr;

use roost_edge::{Listener, listen, tunnel};

use super::ServeError;
use crate::MqttConfig;

/// The listen backlog.
const BACKLOG: u32 = 4096;

/// Sockets that are bound but not served yet.
#[derive(Debug, Clone)]
pub(super) struct Listeners {
    pub tls: Vec<Listener>,
    /// The local addresses of `tls`.
    pub addresses: Vec<SocketAddr>,
    pub plaintext: Vec<Listener>,
    pub plaintext_addresses: Vec<SocketAddr>,
    pub tunnel: Option<Listener>,
}

impl Listeners {
    pub(super) fn bind(config: &MqttConfig) -> Result<Self, ServeError> {
        let (addresses, tls) = bind_all(&config.listen)?;
        let (plaintext_addresses, plaintext) = bind_all(&config.plaintext_listen)?;
        let tunnel = config.tunnel_socket.as_deref().map(tunnel::bind);
        Ok(Self {
            tls,
            addresses,
            plaintext,
            plaintext_addresses,
            tunnel: tunnel.transpose()?.map(Listener::new),
        })
    }
}

fn bind_all(addresses: &[SocketAddr]) -> Result<(Vec<SocketAddr>, Vec<Listener>), ServeError> {
    let bind = |&address: &SocketAddr| {
        listen(address, addresses, BACKLOG)
            .and_then(|socket| Ok((socket.local_addr()?, Listener::new(socket))))
            .map_err(|source| ServeError::Bind { address, source })
    };
    addresses.iter().map(bind).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(listen: Vec<SocketAddr>) -> MqttConfig {
        MqttConfig {
            listen,
            ..MqttConfig::default()
        }
    }

    #[test]
    fn a_bind_error_names_the_address_and_a_remedy() {
        let first = Listeners::bind(&config(vec!["127.0.0.1:0".parse().unwrap()])).unwrap();
        let error = Listeners::bind(&config(first.addresses.clone()))
            .unwrap_err()
            .to_string();
        assert!(error.contains(&first.addresses[0].to_string()), "{error}");
        assert!(error.contains("choose another port"), "{error}");
    }
}
