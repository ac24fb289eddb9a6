//! Resolves and dials endpoints, except in the networks that the node denies.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;

use futures::future::join_all;
use roost_actors::sink::{Cause, Confinement, SinkError};
use roost_edge::Network;
use roost_model::routing::FailureKind;
use tokio::net::{TcpStream, lookup_host};
use url::Url;

use crate::config::RoutingConfig;

#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    denied: Arc<[Network]>,
    /// The hub's restrictions and the cluster nodes' resolved addresses. Set only if the hub may not connect to those
    /// nodes.
    confined: Option<Arc<(Confinement, Vec<IpAddr>)>>,
}

/// A host without brackets, and a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) host: String,
    pub(crate) port: u16,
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
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

impl Dialer {
    pub(crate) async fn new(config: &RoutingConfig, confinement: Option<&Confinement>) -> Self {
        let mut confined = None;
        if let Some(confinement) = confinement.filter(|_| config.has_default_deny_list()) {
            let resolved = join_all(
                confinement
                    .nodes
                    .iter()
                    .map(|node| lookup_host(node.clone())),
            )
            .await;
            let nodes = resolved
                .into_iter()
                .flatten()
                .flatten()
                .map(|node| node.ip().to_canonical());
            confined = Some(Arc::new((confinement.clone(), nodes.collect())));
        }
        Self {
            denied: config.denied_networks.as_slice().into(),
            confined,
        }
    }

    pub(crate) fn check_allowed(&self, address: IpAddr) -> Result<(), SinkError> {
        // Linux connects the unspecified address to the loopback.
        let effective = match address.to_canonical() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
            other => other,
        };
        let mut denied = self.denied.iter();
        if let Some(network) =
            denied.find(|network| network.contains(address) || network.contains(effective))
        {
            let reason = format!(
                "{address} is in {network}, which is listed in the node's routing.denied_networks"
            );
            let failure = SinkError::new(FailureKind::Unauthorized, reason);
            return Err(failure.with_cause(Cause::DeniedNetwork));
        }
        match self.confined.as_deref() {
            Some((confinement, nodes)) if nodes.contains(&effective) || is_local(effective) => {
                confinement
                    .violate(&format!(
                        "{address} is an address of a node, which only the first hub may reach \
                 (for import and export jobs, only its owner) \
                 unless the operator changes routing.denied_networks"
                    ))
                    .map_err(|failure| SinkError::from(failure).with_cause(Cause::DeniedNetwork))
            }
            _ => Ok(()),
        }
    }

    /// Resolves a server. Fails if any of the host's addresses is denied.
    pub(crate) async fn resolve(&self, server: &Server) -> Result<Vec<SocketAddr>, SinkError> {
        let resolved = lookup_host((server.host.as_str(), server.port))
            .await
            .map_err(|error| {
                SinkError::new(
                    FailureKind::NotFound,
                    format!("cannot resolve {}: {error}", server.host),
                )
                .with_cause(Cause::Unreachable)
            })?;
        resolved
            .map(|address| self.check_allowed(address.ip()).map(|()| address))
            .collect()
    }

    pub(crate) async fn connect(&self, server: &Server) -> Result<TcpStream, SinkError> {
        let stream = TcpStream::connect(&*self.resolve(server).await?).await;
        let stream = stream.and_then(|stream| stream.set_nodelay(true).map(|()| stream));
        stream.map_err(|error| {
            SinkError::new(
                FailureKind::Transient,
                format!("cannot connect to {server}: {error}"),
            )
            .with_cause(Cause::Unreachable)
        })
    }
}

/// Returns whether `address` is local, by checking that the kernel selects it as the source address for itself. No
/// packet is sent.
fn is_local(address: IpAddr) -> bool {
    let unspecified: IpAddr = match address {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let source = || {
        let socket = UdpSocket::bind((unspecified, 0))?;
        socket.connect((address, 1))?;
        socket.local_addr()
    };
    address.is_loopback() || source().is_ok_and(|source| source.ip() == address)
}
