//! Resolves and dials endpoints, except in the networks that the node denies.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use roost_edge::Network;
use roost_model::routing::{Endpoint, Failure, FailureKind};
use tokio::net::{TcpStream, lookup_host};
use url::Url;

#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    denied: Arc<[Network]>,
}

/// A host without brackets, and a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// The first address of an endpoint.
pub(crate) fn first_url(endpoint: &Endpoint) -> Result<Url, String> {
    endpoint
        .urls()?
        .into_iter()
        .next()
        .ok_or_else(|| "url is missing".to_owned())
}

impl Server {
    pub(crate) fn of(url: &Url, default_port: u16) -> Self {
        Self {
            host: url
                .host_str()
                .unwrap_or_default()
                .trim_matches(['[', ']'])
                .to_owned(),
            port: url.port().unwrap_or(default_port),
        }
    }
}

impl std::fmt::Display for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

impl Dialer {
    pub(crate) fn new(denied: &[Network]) -> Self {
        Self {
            denied: denied.into(),
        }
    }

    pub(crate) fn permit(&self, address: IpAddr) -> Result<(), Failure> {
        match self
            .denied
            .iter()
            .find(|network| network.contains(address.to_canonical()))
        {
            Some(network) => Err(Failure::new(
                FailureKind::Unauthorized,
                format!("{address} is in {network}, which the node's routing.denied_networks has"),
            )),
            None => Ok(()),
        }
    }

    /// Fails if any of the host's addresses is denied.
    pub(crate) async fn resolve(&self, server: &Server) -> Result<Vec<SocketAddr>, Failure> {
        let found = lookup_host((server.host.as_str(), server.port))
            .await
            .map_err(|error| {
                Failure::new(
                    FailureKind::NotFound,
                    format!("cannot resolve {}: {error}", server.host),
                )
            })?;
        found
            .map(|address| self.permit(address.ip()).map(|()| address))
            .collect()
    }

    /// For clients that dial by themselves: the servers that resolve and are not denied. Fails if there is none.
    pub(crate) async fn usable(
        &self,
        servers: impl Iterator<Item = Server>,
    ) -> Result<Vec<Server>, Failure> {
        let (mut usable, mut first_failure) = (Vec::new(), None);
        for server in servers {
            match self.resolve(&server).await {
                Ok(_) => usable.push(server),
                Err(failure) => drop(first_failure.get_or_insert(failure)),
            }
        }
        first_failure
            .filter(|_| usable.is_empty())
            .map_or(Ok(usable), Err)
    }

    pub(crate) async fn connect(&self, server: &Server) -> Result<TcpStream, Failure> {
        let stream = TcpStream::connect(&*self.resolve(server).await?).await;
        let stream = stream.and_then(|stream| stream.set_nodelay(true).map(|()| stream));
        stream.map_err(|error| {
            Failure::new(
                FailureKind::Transient,
                format!("cannot connect to {server}: {error}"),
            )
        })
    }
}
