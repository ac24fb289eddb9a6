//! Starts the threads of an HTTP listener.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::thread;

use actix_tls::accept::max_concurrent_tls_connect;
use actix_web::dev::Server;
use actix_web::web::ServiceConfig;
use roost_edge::{listen, none_is_zero};
use rustls::ServerConfig;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::StartError;
use super::front::Front;
use crate::HttpConfig;

/// Connections that the kernel completes before a worker takes them.
const BACKLOG: u32 = 1024;

/// The parameters of a listener besides its routes.
pub(crate) struct Launch {
    /// Of the thread.
    pub(crate) name: &'static str,
    pub(crate) listen: Vec<SocketAddr>,
    /// Plain when absent.
    pub(crate) tls: Option<Arc<ServerConfig>>,
    pub(crate) config: HttpConfig,
    pub(crate) shutdown: CancellationToken,
}

/// A listener that serves.
#[derive(Debug)]
pub struct ServerHandle {
    addresses: Vec<SocketAddr>,
    finished: oneshot::Receiver<io::Result<()>>,
}

impl ServerHandle {
    /// The addresses it is bound to; tells the port when port 0 was asked for.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Ready when the listener has ended: after the shutdown that [`super::serve`] was given, or
    /// with the error that ended it.
    pub async fn finished(self) -> io::Result<()> {
        match self.finished.await {
            Ok(result) => result,
            Err(_) => Err(io::Error::other("the thread of the listener panicked")),
        }
    }
}

/// Starts a listener with the routes that `routes` adds, and waits until it is bound.
pub(crate) fn launch<R>(settings: Launch, routes: R) -> Result<ServerHandle, StartError>
where
    R: Fn(&mut ServiceConfig) + Clone + Send + 'static,
{
    let (bound, is_bound) = sync_channel(1);
    let (finish, finished) = oneshot::channel();
    let thread = thread::Builder::new().name(settings.name.to_owned());
    let body = move || {
        let result = actix_web::rt::System::new().block_on(async move {
            let (server, addresses) = match build(settings, routes) {
                Ok(built) => built,
                Err(error) => {
                    // The caller waits for just this message.
                    let _ = bound.send(Err(error));
                    return Ok(());
                }
            };
            let _ = bound.send(Ok(addresses));
            server.await
        });
        // Nobody may care how it ended.
        let _ = finish.send(result);
    };
    thread.spawn(body).map_err(StartError::Thread)?;
    let ended = || StartError::Thread(io::Error::other("it ended at once"));
    let addresses = is_bound.recv().map_err(|_| ended())??;
    Ok(ServerHandle {
        addresses,
        finished,
    })
}

fn build<R>(settings: Launch, routes: R) -> Result<(Server, Vec<SocketAddr>), StartError>
where
    R: Fn(&mut ServiceConfig) + Clone + Send + 'static,
{
    check(&settings)?;
    let Launch {
        config, shutdown, ..
    } = settings;
    max_concurrent_tls_connect(config.max_handshakes);
    let mut server = Server::build()
        .workers(config.workers)
        .max_concurrent_connections(config.max_connections)
        .shutdown_timeout(config.drain.as_secs())
        .shutdown_signal(shutdown.clone().cancelled_owned());
    let front = Front {
        config,
        routes,
        shutdown,
    };
    let mut addresses = Vec::new();
    for &address in &settings.listen {
        let front = front.clone();
        let listening = listen(address, &settings.listen, BACKLOG).and_then(|listener| {
            addresses.push(listener.local_addr()?);
            match settings.tls.clone() {
                Some(tls) => server.listen("https", listener, move || front.secure(&tls)),
                None => server.listen("http", listener, move || front.plain()),
            }
        });
        server = listening.map_err(|source| StartError::Bind {
            address,
            advice: advice(&source, address),
            source,
        })?;
    }
    Ok((server.run(), addresses))
}

fn check(settings: &Launch) -> Result<(), StartError> {
    if settings.listen.is_empty() {
        return Err(StartError::NoAddress);
    }
    let config = &settings.config;
    none_is_zero([
        ("workers", config.workers == 0),
        ("max_connections", config.max_connections == 0),
        ("max_handshakes", config.max_handshakes == 0),
        ("body_limit", config.body_limit == 0),
        ("request_timeout", config.request_timeout.is_zero()),
        ("handshake_timeout", config.handshake_timeout.is_zero()),
    ])?;
    Ok(())
}

fn advice(error: &io::Error, address: SocketAddr) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => {
            "stop the process that listens there, or set another address in `listen`"
        }
        io::ErrorKind::AddrNotAvailable => {
            "set an address of this machine in `listen`, or 0.0.0.0 for all of them"
        }
        io::ErrorKind::PermissionDenied if address.port() < 1024 => {
            "ports below 1024 need the capability CAP_NET_BIND_SERVICE, or a smaller value of the \
             sysctl net.ipv4.ip_unprivileged_port_start"
        }
        _ => "check the address in `listen`",
    }
}
