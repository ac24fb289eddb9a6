//! Failover for a program that makes its own requests, such as the tunnel agent.

use std::net::SocketAddr;
use std::sync::Arc;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use rustls::ClientConfig;

use super::ServiceError;
use super::nodes::{Nodes, Trust};
use super::transport::{build_client, without_port};

/// Resolves each of the hub's hosts to the address of a ready node.
struct ReadyNodeResolver(Vec<(String, Arc<Nodes>)>);

/// Builds an HTTPS client that connects to a ready node of each host. Without `tls` it trusts the system's CAs.
///
/// # Errors
/// The system's TLS or proxy settings are unusable.
pub(crate) fn failover_client(
    tls: Option<ClientConfig>,
    hosts: &[String],
) -> Result<reqwest::Client, ServiceError> {
    let trust = Trust { tls, ca: None };
    let mut names = Vec::new();
    for host in hosts {
        let nodes = Nodes::new(std::slice::from_ref(host), trust.clone())?;
        names.push((without_port(host).to_owned(), Arc::new(nodes)));
    }
    let builder = reqwest::Client::builder().dns_resolver(ReadyNodeResolver(names));
    build_client(builder, trust.tls, hosts)
}

impl Resolve for ReadyNodeResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let name = name.as_str().to_owned();
        let mut hosts = self.0.iter();
        let known = hosts.find(|(host, _)| host.eq_ignore_ascii_case(&name));
        let nodes = known.map(|(_, nodes)| Arc::clone(nodes));
        Box::pin(async move {
            let mut failed = Vec::new();
            if let Some(nodes) = nodes
                && let Some(node) = nodes.choose(&mut failed).await
                && let Some(ip) = node.address.ip
            {
                let addresses: Addrs = Box::new(std::iter::once(SocketAddr::new(ip, 0)));
                return Ok(addresses);
            }
            let found = Vec::from_iter(tokio::net::lookup_host((name, 0_u16)).await?);
            let addresses: Addrs = Box::new(found.into_iter());
            Ok(addresses)
        })
    }
}
