//! Binds the sockets of the AMQP server.

use std::net::SocketAddr;

use roost_edge::{Acceptor, Listener, tunnel};

use super::ServeError;
use crate::AmqpConfig;

/// Sockets that are bound but not served yet.
#[derive(Debug)]
pub(super) struct Listeners {
    pub(super) tls: Vec<Acceptor>,
    /// The local addresses of `tls`.
    pub(super) addresses: Vec<SocketAddr>,
    pub(super) tunnel: Option<Acceptor>,
}

impl Listeners {
    pub(super) fn bind(config: &AmqpConfig) -> Result<Self, ServeError> {
        let bind = |&address: &SocketAddr| {
            Acceptor::bind(address, &config.listen)
                .map_err(|source| ServeError::Bind { address, source })
        };
        let (addresses, tls) = config.listen.iter().map(bind).collect::<Result<_, _>>()?;
        let tunnel = match &config.tunnel_socket {
            Some(path) => {
                let listener = Listener::new(tunnel::bind(path)?);
                Some(listener.register().map_err(ServeError::Socket)?)
            }
            None => None,
        };
        Ok(Self {
            tls,
            addresses,
            tunnel,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_bind_error_names_the_address_and_a_remedy() {
        let config = |listen| AmqpConfig {
            listen,
            ..AmqpConfig::default()
        };
        let first = Listeners::bind(&config(vec!["127.0.0.1:0".parse().unwrap()])).unwrap();
        let error = Listeners::bind(&config(first.addresses.clone()))
            .unwrap_err()
            .to_string();
        assert!(error.contains(&first.addresses[0].to_string()), "{error}");
        assert!(error.contains("choose another port"), "{error}");
    }
}
