//! The node's end of the daemon's socket.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bincode::Decode;
use futures::FutureExt as _;
use roost_cluster::{AddressKeeper, ClientConnection, KeeperError, Kept};
use tokio::net::UnixStream;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::order::{self, Order};
use super::session::{self, Session};
use crate::daemon::config::AddressesConfig;

const ORDER_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends requests to `roost addresses`.
#[derive(Debug)]
pub struct AddressDaemonClient {
    /// None if the configuration allows no address.
    socket: Option<PathBuf>,
    /// The addresses of each of the node's listeners.
    listeners: Vec<Vec<SocketAddr>>,
    session: Mutex<Option<Session>>,
}

impl AddressDaemonClient {
    pub fn new(config: &AddressesConfig, listeners: &[&[SocketAddr]]) -> Self {
        Self {
            socket: (!config.networks.is_empty()).then(|| config.socket.clone()),
            listeners: listeners.iter().map(|bound| bound.to_vec()).collect(),
            session: Mutex::default(),
        }
    }

    /// Returns the session, connecting if needed. `None` if the daemon is absent or of release 0.2.
    async fn session(&self, socket: &Path) -> Option<Session> {
        let mut session = self.session.lock().await;
        if session.as_ref().is_none_or(Session::has_ended) {
            let stream = UnixStream::connect(session::socket_beside(socket)).await;
            *session = stream.ok().map(Session::start);
        }
        session.clone()
    }

    async fn exchange(&self, socket: &Path, order: Vec<u8>) -> io::Result<Vec<u8>> {
        if let Some(session) = self.session(socket).await
            && let Some(answer) = session.ask(order.clone()).await
        {
            return Ok(answer);
        }
        let mut stream = UnixStream::connect(socket).await?;
        // Ignore a failed send: the daemon responds to an unauthorized user without reading the request.
        let _ = order::send(&mut stream, &order).await;
        order::receive(&mut stream).await
    }

    async fn ask<T: Decode<()>>(&self, ip: IpAddr, order: Order) -> Result<T, KeeperError> {
        let socket = self.socket.as_ref();
        let socket =
            socket.ok_or_else(|| KeeperError("its `addresses.networks` allows none".to_owned()))?;
        let exchange = async {
            let answer = self.exchange(socket, order::encode(&(ip, order))).await?;
            order::decode(&answer)
        };
        let answer = timeout(ORDER_TIMEOUT, exchange)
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
        // An IPv6 socket also accepts IPv4, unless the listener has a separate IPv4 socket.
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

impl AddressKeeper for AddressDaemonClient {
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
    use tokio::net::UnixListener;

    use super::*;

    #[tokio::test]
    async fn orders_share_one_connection_unless_the_daemon_has_no_sessions() {
        let folder = tempfile::tempdir().unwrap();
        let config = AddressesConfig {
            networks: vec!["192.0.2.0/24".parse().unwrap()],
            socket: folder.path().join("keeper.sock"),
            ..AddressesConfig::default()
        };
        let client = AddressDaemonClient::new(&config, &[]);
        let ip = [192, 0, 2, 1].into();
        let answer = |released| order::encode(&Ok::<bool, KeeperError>(released));

        let single = UnixListener::bind(&config.socket).unwrap();
        tokio::spawn(async move {
            let (mut stream, _) = single.accept().await.unwrap();
            order::receive(&mut stream).await.unwrap();
            order::send(&mut stream, &answer(false)).await.unwrap();
        });
        assert!(!client.release(ip).await.unwrap());

        let sessions = UnixListener::bind(session::socket_beside(&config.socket)).unwrap();
        tokio::spawn(async move {
            let (stream, _) = sessions.accept().await.unwrap();
            drop(sessions);
            session::serve(stream, |(_, reply)| async move {
                reply.send(answer(true)).unwrap()
            })
            .await;
        });
        for _ in 0..3 {
            assert!(client.release(ip).await.unwrap());
        }
    }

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
