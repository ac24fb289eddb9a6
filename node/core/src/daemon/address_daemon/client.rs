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

use super::order::{self, Command};
use super::session::{self, Session};
use crate::daemon::config::AddressesConfig;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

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
            socket: (!config.networks.is_empty()).then(|| session::socket_path(&config.socket)),
            listeners: listeners.iter().map(|bound| bound.to_vec()).collect(),
            session: Mutex::default(),
        }
    }

    /// Returns the session, connecting if needed.
    async fn session(&self, socket: &Path) -> io::Result<Session> {
        let mut session = self.session.lock().await;
        if let Some(open) = session.as_ref().filter(|session| !session.is_closed()) {
            return Ok(open.clone());
        }
        let stream = UnixStream::connect(socket).await?;
        Ok(session.insert(Session::start(stream)).clone())
    }

    async fn call<T: Decode<()>>(&self, ip: IpAddr, command: Command) -> Result<T, KeeperError> {
        let socket = self.socket.as_ref();
        let socket =
            socket.ok_or_else(|| KeeperError("its `addresses.networks` is empty".to_owned()))?;
        let exchange = async {
            let session = self.session(socket).await?;
            let response = session.call(order::encode(&(ip, command))).await;
            order::decode(&response.ok_or(io::ErrorKind::ConnectionReset)?)
        };
        let response = timeout(REQUEST_TIMEOUT, exchange)
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()));
        response.unwrap_or_else(|error| {
            let socket = socket.display();
            Err(KeeperError(format!(
                "`roost addresses` does not answer at {socket}: {error}"
            )))
        })
    }
}

/// Fails unless every listener would accept connections to `ip`.
fn check_listeners(listeners: &[Vec<SocketAddr>], ip: IpAddr) -> Result<(), KeeperError> {
    for bound in listeners.iter().filter(|bound| !bound.is_empty()) {
        // An IPv6 socket also accepts IPv4, unless the listener has a separate IPv4 socket.
        let is_dual = bound.iter().all(SocketAddr::is_ipv6);
        let accepts = |address: &SocketAddr| {
            address.ip().is_unspecified() && (address.is_ipv4() == ip.is_ipv4() || is_dual)
        };
        if !bound.iter().any(accepts) {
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
            self.call::<()>(ip, Command::Check).await?;
            check_listeners(&self.listeners, ip)
        }
        .boxed()
    }

    fn probe(&self, ip: IpAddr) -> Kept<'_, Option<String>> {
        self.call(ip, Command::Probe).boxed()
    }

    fn hold(&self, ip: IpAddr, until: Duration) -> Kept<'_, ()> {
        self.call(ip, Command::Hold { until }).boxed()
    }

    fn release(&self, ip: IpAddr) -> Kept<'_, bool> {
        self.call(ip, Command::Release).boxed()
    }

    fn connections(&self, ip: IpAddr) -> Kept<'_, Vec<ClientConnection>> {
        self.call(ip, Command::Connections).boxed()
    }

    fn tickle(&self, ip: IpAddr, connections: Vec<ClientConnection>) -> Kept<'_, ()> {
        self.call(ip, Command::Tickle(connections)).boxed()
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixListener;

    use super::*;

    #[tokio::test]
    async fn requests_share_one_connection() {
        let folder = tempfile::tempdir().unwrap();
        let config = AddressesConfig {
            networks: vec!["192.0.2.0/24".parse().unwrap()],
            socket: folder.path().join("keeper.sock"),
            ..AddressesConfig::default()
        };
        let client = AddressDaemonClient::new(&config, &[]);
        let ip = [192, 0, 2, 1].into();
        let response = |released| order::encode(&Ok::<bool, KeeperError>(released));

        assert!(client.release(ip).await.is_err());

        let sessions = UnixListener::bind(session::socket_path(&config.socket)).unwrap();
        tokio::spawn(async move {
            let (stream, _) = sessions.accept().await.unwrap();
            drop(sessions);
            session::serve(stream, |(_, reply)| async move {
                reply.send(response(true)).unwrap()
            })
            .await;
        });
        for _ in 0..3 {
            assert!(client.release(ip).await.unwrap());
        }
    }

    #[test]
    fn every_listener_must_bind_the_wildcard_address_of_the_family() {
        let check = |bound: &[&str], ip: &str| {
            let bound = bound
                .iter()
                .map(|address| address.parse().unwrap())
                .collect();
            check_listeners(&[bound], ip.parse().unwrap()).map_err(|error| error.0)
        };
        assert_eq!(check(&["0.0.0.0:443"], "10.0.0.61"), Ok(()));
        assert_eq!(check(&["[::]:443"], "10.0.0.61"), Ok(()));
        assert_eq!(check(&["0.0.0.0:443", "[::]:443"], "fd00::61"), Ok(()));
        let expected_error = |any| Err(format!("it does not listen on {any}:443"));
        assert_eq!(check(&["0.0.0.0:443"], "fd00::61"), expected_error("[::]"));
        assert_eq!(
            check(&["10.0.0.1:443", "[::]:443"], "10.0.0.61"),
            expected_error("0.0.0.0")
        );
    }
}
