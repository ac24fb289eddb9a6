//! Starts the threads of an HTTP listener.

use std::io;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;

use actix_tls::accept::max_concurrent_tls_connect;
use actix_web::web::ServiceConfig;
use roost_edge::{Edge, FileBudget, Listener, listen, none_is_zero};
use rustls::ServerConfig;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::front::ServiceStack;
use super::{StartError, worker_thread};
use crate::HttpConfig;

/// The listen backlog: how many established connections the kernel queues until a worker accepts them.
const BACKLOG: u32 = 1024;

/// The parameters of a listener besides its routes.
pub(crate) struct ListenerSettings {
    /// The prefix of the thread names.
    pub(crate) name: &'static str,
    pub(crate) listen: Vec<SocketAddr>,
    /// `None` for plain HTTP.
    pub(crate) tls: Option<Arc<ServerConfig>>,
    /// Set for the hubs' listener, which records outdated clients, and also serves revocation lists by plain HTTP.
    pub(crate) edge: Option<Edge>,
    pub(crate) config: HttpConfig,
    pub(crate) files: FileBudget,
    pub(crate) shutdown: CancellationToken,
}

/// A running listener.
#[derive(Debug)]
pub struct ServerHandle {
    addresses: Vec<SocketAddr>,
    /// The outcome of each worker thread.
    finished: mpsc::Receiver<io::Result<()>>,
}

impl ServerHandle {
    /// Returns the bound addresses, with the actual port where port 0 was requested.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Waits until the listener fails, or stops after the shutdown token given to [`super::serve`] fires.
    pub async fn finished(mut self) -> io::Result<()> {
        while let Some(outcome) = self.finished.recv().await {
            outcome?;
        }
        Ok(())
    }
}

/// Starts a listener with the routes that `routes` adds. It is bound when this returns.
pub(crate) fn launch<R>(settings: ListenerSettings, routes: R) -> Result<ServerHandle, StartError>
where
    R: Fn(&mut ServiceConfig) + Clone + Send + 'static,
{
    check(&settings)?;
    let (addresses, listeners) = bind(&settings.listen)?;
    max_concurrent_tls_connect(settings.config.max_handshakes);
    let stack = ServiceStack {
        config: settings.config,
        routes,
        edge: settings.edge,
        files: settings.files,
        shutdown: settings.shutdown,
    };
    let (finish, finished) = mpsc::channel(stack.config.workers);
    for number in 0..stack.config.workers {
        let stack = stack.clone();
        let tls = settings.tls.clone();
        let listeners = listeners.clone();
        let finish = finish.clone();
        let body = move || {
            let run = || worker_thread::run(&stack, tls.as_deref(), listeners);
            let outcome = catch_unwind(AssertUnwindSafe(run));
            let panicked = |_| Err(io::Error::other("a thread of the listener panicked"));
            // The channel has room for every worker, so this fails only if the receiver is gone.
            let _ = finish.try_send(outcome.unwrap_or_else(panicked));
        };
        let thread = thread::Builder::new().name(format!("{}:worker:{number}", settings.name));
        thread.spawn(body).map_err(StartError::Thread)?;
    }
    Ok(ServerHandle {
        addresses,
        finished,
    })
}

fn bind(all: &[SocketAddr]) -> Result<(Vec<SocketAddr>, Vec<Listener>), StartError> {
    let bind = |&address: &SocketAddr| {
        listen(address, all, BACKLOG)
            .and_then(|socket| Ok((socket.local_addr()?, Listener::new(socket))))
            .map_err(|source| StartError::Bind {
                address,
                advice: advice(&source, address),
                source,
            })
    };
    all.iter().map(bind).collect()
}

fn check(settings: &ListenerSettings) -> Result<(), StartError> {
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
