//! Listeners: AMQP over TLS, and over WebSockets that the HTTPS listener hands over.

mod accept;
mod listener;

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use roost_edge::tunnel::TunnelError;
use roost_edge::{ConnectionTasks, Edge, ZeroSetting, none_is_zero};
use thiserror::Error;
use tokio::net::{TcpStream, UnixStream};
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::AmqpConfig;
use crate::context::Context;
use listener::Listeners;

/// An error starting the AMQP server.
#[derive(Debug, Error)]
pub enum ServeError {
    #[error("amqp has nothing to listen on: set `listen` or `tunnel_socket`")]
    NothingToListenOn,
    #[error("amqp {0}")]
    Zero(#[from] ZeroSetting),
    #[error("amqp can't listen on {address}: {source}; {hint}", hint = roost_edge::bind_hint(.source))]
    Bind {
        address: SocketAddr,
        source: io::Error,
    },
    #[error("amqp {0}")]
    Tunnel(#[from] TunnelError),
    #[error("amqp can't use its tunnel socket: {0}")]
    Socket(io::Error),
}

/// The server's task ended unexpectedly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the amqp server has stopped unexpectedly")]
pub struct Stopped;

/// A running server. Dropping it does not stop the server; the token given to [`serve`] does.
#[derive(Debug)]
pub struct ServerHandle {
    addresses: Vec<SocketAddr>,
    task: JoinHandle<()>,
}

impl ServerHandle {
    /// Returns the bound TLS addresses in configuration order, with port 0 resolved.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Resolves when the server has stopped and its sessions are detached.
    ///
    /// # Errors
    /// [`Stopped`] if the server's task panicked or was aborted.
    pub async fn stopped(self) -> Result<(), Stopped> {
        self.task.await.map_err(|_| Stopped)
    }
}

/// The kind of a listener's sockets.
#[derive(Debug, Clone, Copy)]
enum Transport {
    Tls,
    Tunnel,
}

/// The state that the connections share.
#[derive(Clone)]
struct Server {
    context: Arc<Context>,
    acceptor: TlsAcceptor,
    shutdown: CancellationToken,
}

/// Starts the AMQP server on the caller's runtime. The server is listening by the time this function returns.
///
/// When `shutdown` is cancelled the listeners close, and open connections are closed and their devices detached at
/// staggered times. The server waits at most `shutdown_timeout` beyond the last of them.
///
/// # Errors
/// [`ServeError`]
pub fn serve(
    config: AmqpConfig,
    tls: Arc<rustls::ServerConfig>,
    edge: Edge,
    shutdown: CancellationToken,
) -> Result<ServerHandle, ServeError> {
    check(&config)?;
    let listeners = Listeners::bind(&config)?;
    let addresses = listeners.addresses.clone();
    let drain_timeout = edge.longest_drain_delay() + config.shutdown_timeout;
    let files = edge.files().clone();
    let tasks = ConnectionTasks::new("amqp", config.max_connections, files, shutdown.clone());
    let server = Server {
        context: Arc::new(Context::new(config, edge)),
        acceptor: TlsAcceptor::from(tls),
        shutdown,
    };
    for listener in listeners.tls {
        let server = server.clone();
        tasks.accept(listener, move |socket| {
            server.clone().serve(socket, Transport::Tls)
        });
    }
    if let Some(listener) = listeners.tunnel {
        tasks.accept(listener, move |socket| {
            server.clone().serve(socket, Transport::Tunnel)
        });
    }
    let task = tokio::spawn(tasks.stopped(drain_timeout));
    Ok(ServerHandle { addresses, task })
}

fn check(config: &AmqpConfig) -> Result<(), ServeError> {
    if config.listen.is_empty() && config.tunnel_socket.is_none() {
        return Err(ServeError::NothingToListenOn);
    }
    none_is_zero([
        ("max_connections", config.max_connections == 0),
        ("max_links", config.max_links == 0),
        ("max_tokens", config.max_tokens == 0),
        ("handshake_timeout", config.handshake_timeout.is_zero()),
        ("proof_timeout", config.proof_timeout.is_zero()),
        ("idle_timeout", config.idle_timeout.is_zero()),
    ])?;
    Ok(())
}

impl Server {
    async fn serve(self, socket: OwnedFd, transport: Transport) -> io::Result<()> {
        match transport {
            Transport::Tls => {
                let socket = TcpStream::from_std(socket.into())?;
                let peer = socket.peer_addr()?;
                self.over_tls(socket, peer).await;
            }
            Transport::Tunnel => {
                let socket = UnixStream::from_std(socket.into())?;
                self.over_web_socket(socket).await;
            }
        }
        Ok(())
    }
}
