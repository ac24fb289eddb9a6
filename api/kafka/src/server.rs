//! The listener.

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use roost_edge::{Acceptor, Arrival, ConnectionTasks, Edge, HandshakeError, TlsSuite};
use thiserror::Error;
use tokio::net::TcpStream;
use tokio::task::{JoinError, JoinHandle};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::config::KafkaConfig;
use crate::connection;
use crate::frame::Frames;
use crate::session::Peer;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// An address of `kafka.listen` cannot be bound.
#[derive(Debug, Error)]
#[error("kafka can't listen on {address}: {cause}; {hint}", hint = roost_edge::bind_hint(.cause))]
pub struct BindError {
    address: SocketAddr,
    cause: io::Error,
}

/// A running server. Dropping it does not stop the server; the token given to [`serve`] does.
#[derive(Debug)]
pub struct ServerHandle {
    addresses: Vec<SocketAddr>,
    task: JoinHandle<()>,
}

/// The state that the connections of one listening socket share.
#[derive(Clone)]
struct Server {
    edge: Edge,
    acceptor: TlsAcceptor,
    advertised_port: u16,
    shutdown: CancellationToken,
}

/// Starts listening on the caller's runtime, at the configured addresses, if any.
///
/// When `shutdown` is cancelled, all connections close at once. Clients repeat their requests at another node.
///
/// # Errors
/// [`BindError`]
pub fn serve(
    config: &KafkaConfig,
    tls: &Arc<rustls::ServerConfig>,
    edge: &Edge,
    shutdown: &CancellationToken,
) -> Result<ServerHandle, BindError> {
    let bind = |&address: &SocketAddr| {
        Acceptor::bind(address, &config.listen).map_err(|cause| BindError { address, cause })
    };
    let bound = config
        .listen
        .iter()
        .map(bind)
        .collect::<Result<Vec<_>, _>>()?;
    let addresses = bound.iter().map(|(address, _)| *address).collect();
    let files = edge.files().clone();
    let tasks = ConnectionTasks::new("kafka", config.max_connections, files, shutdown.clone());
    for (address, listener) in bound {
        let server = Server {
            edge: edge.clone(),
            acceptor: TlsAcceptor::from(Arc::clone(tls)),
            advertised_port: config.advertised_port.unwrap_or(address.port()),
            shutdown: shutdown.clone(),
        };
        tasks.accept(listener, move |socket| server.clone().serve(socket));
    }
    let task = tokio::spawn(tasks.stopped(SHUTDOWN_TIMEOUT));
    Ok(ServerHandle { addresses, task })
}

// === impl ServerHandle ===

impl ServerHandle {
    /// Returns the bound addresses in configuration order, with port 0 resolved.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Resolves when the server has stopped.
    ///
    /// # Errors
    /// The server's task panicked or was aborted.
    pub async fn stopped(self) -> Result<(), JoinError> {
        self.task.await
    }
}

// === impl Server ===

impl Server {
    async fn serve(self, socket: OwnedFd) -> io::Result<()> {
        let socket = TcpStream::from_std(socket.into())?;
        let address = socket.peer_addr()?;
        let local = socket.local_addr()?;
        let handshake = |_: Arrival, socket: TcpStream| self.acceptor.accept(socket);
        let accepting =
            Box::pin(
                self.edge
                    .accept_tls(socket, address, HANDSHAKE_TIMEOUT, handshake),
            );
        let (address, stream) = match self.shutdown.run_until_cancelled(accepting).await {
            Some(Ok(accepted)) => accepted,
            Some(Err(HandshakeError::Refused {
                peer,
                reason,
                cause,
            })) => {
                self.peer(peer, local, None).report_closed(reason, &cause);
                return Ok(());
            }
            Some(Err(HandshakeError::Closed)) | None => return Ok(()),
        };
        let mut peer = self.peer(address, local, stream.get_ref().1.server_name());
        peer.edge = peer.edge.over_tls(TlsSuite::of(stream.get_ref().1));
        let mut frames = Frames::new(stream);
        let serving = Box::pin(connection::serve(&mut frames, &mut peer));
        let ended = self.shutdown.run_until_cancelled(serving).await;
        if let Some(error) = ended {
            match error.reason() {
                Some(reason) => peer.report_closed(&reason, &error.to_string()),
                None => tracing::debug!(peer = %address, "{error}"),
            }
        }
        frames.close().await;
        Ok(())
    }

    fn peer(&self, address: SocketAddr, local: SocketAddr, server_name: Option<&str>) -> Peer {
        Peer {
            edge: self.edge.clone().for_peer(Some(address.ip())),
            address,
            local_address: local,
            server_name: server_name.map(str::to_owned),
            advertised_port: self.advertised_port,
            client_id: None,
        }
    }
}
