//! The node's end of the keeper's socket.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use bincode::Decode;
use futures::FutureExt as _;
use roost_cluster::{AddressKeeper, ClientConnection, KeeperError, Kept};
use tokio::net::UnixStream;
use tokio::time::timeout;

use super::order::{self, Order};
use crate::config::AddressesConfig;

const DEADLINE: Duration = Duration::from_secs(2);

/// Gives orders to `roost addresses`.
#[derive(Debug)]
pub(crate) struct KeeperClient {
    /// None if the configuration allows no address.
    socket: Option<PathBuf>,
    /// The addresses of each of the node's listeners.
    listeners: Vec<Vec<SocketAddr>>,
}

impl KeeperClient {
    pub(crate) fn new(config: &AddressesConfig, listeners: &[&[SocketAddr]]) -> Self {
        Self {
            socket: (!config.networks.is_empty()).then(|| config.socket.clone()),
            listeners: listeners.iter().map(|bound| bound.to_vec()).collect(),
        }
    }

    async fn ask<T: Decode<()>>(&self, ip: IpAddr, order: Order) -> Result<T, KeeperError> {
        let socket = self.socket.as_ref();
        let socket =
            socket.ok_or_else(|| KeeperError("its `addresses.networks` allows none".to_owned()))?;
        let exchange = async {
            let mut stream = UnixStream::connect(socket).await?;
            // The answer to a refused user is there all the same.
            let _ = order::send(&mut stream, &(ip, order)).await;
            order::receive(&mut stream).await
        };
        let answer = timeout(DEADLINE, exchange)
            .await
            .unwrap_or_else(|late| Err(late.into()));
        answer.unwrap_or_else(|error| {
            let socket = socket.display();
            Err(KeeperError(format!(
                "`roost addresses` does not answer at {socket}: {error}"
            )))
        })
    }
}

/// Refuses an address at which one of the listeners would take no connections.
fn check_listeners(listeners: &[Vec<SocketAddr>], ip: IpAddr) -> Result<(), KeeperError> {
    for bound in listeners.iter().filter(|bound| !bound.is_empty()) {
        // An IPv6 socket takes IPv4, too, unless an IPv4 socket stands beside it.
        let is_dual = bound.iter().all(SocketAddr::is_ipv6);
        let takes =
            |at: &SocketAddr| at.ip().is_unspecified() && (at.is_ipv4() == ip.is_ipv4() || is_dual);
        if !bound.iter().any(takes) {
            let any = if ip.is_ipv4() { "0.0.0.0" } else { "[::]" };
            let port = bound[0].port();
            return Err(KeeperError(format!("it does not listen on {any}:{port}")));
        }
    }
    Ok(())
}

impl AddressKeeper for KeeperClient {
    fn check(&self, ip: IpAddr) -> Kept<'_, ()> {
        async move {
            self.ask::<()>(ip, Order::Check).await?;
            check_listeners(&self.listeners, ip)
        }
        .boxed()
    }

    fn probe(&self, ip: IpAddr) -> Kept<'_, Option<String>> {
        self.ask(ip, Order::Probe).boxed()
    }

    fn hold(&self, ip: IpAddr, until: Duration) -> Kept<'_, ()> {
        self.ask(ip, Order::Hold { until }).boxed()
    }

    fn release(&self, ip: IpAddr) -> Kept<'_, bool> {
        self.ask(ip, Order::Release).boxed()
    }

    fn connections(&self, ip: IpAddr) -> Kept<'_, Vec<ClientConnection>> {
        self.ask(ip, Order::Connections).boxed()
    }

    fn tickle(&self, ip: IpAddr, connections: Vec<ClientConnection>) -> Kept<'_, ()> {
        self.ask(ip, Order::Tickle(connections)).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listener_must_take_connections_to_any_address_of_the_family() {
        let check = |bound: &[&str], ip: &str| {
            let bound = bound.iter().map(|at| at.parse().unwrap()).collect();
            check_listeners(&[bound], ip.parse().unwrap()).map_err(|error| error.0)
        };
        assert_eq!(check(&["0.0.0.0:443"], "10.0.0.61"), Ok(()));
        assert_eq!(check(&["[::]:443"], "10.0.0.61"), Ok(()));
        assert_eq!(check(&["0.0.0.0:443", "[::]:443"], "fd00::61"), Ok(()));
        let refusal = |any| Err(format!("it does not listen on {any}:443"));
        assert_eq!(check(&["0.0.0.0:443"], "fd00::61"), refusal("[::]"));
        assert_eq!(
            check(&["10.0.0.1:443", "[::]:443"], "10.0.0.61"),
            refusal("0.0.0.0")
        );
    }
}
