//! A thread that accepts HTTP connections and serves them until they close.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;

use actix_service::{Service, ServiceFactory};
use actix_web::rt::net::TcpStream;
use actix_web::rt::{System, spawn};
use actix_web::web::ServiceConfig;
use futures::future::join_all;
use roost_edge::{Acceptor, FileBudget, Listener};
use rustls::ServerConfig;
use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;

use super::front::ServiceStack;
use crate::transport::connection::Accepted;

/// The maximum number of blocking threads per worker. They parse and serialize large documents.
const MAX_BLOCKING_THREADS: usize = 256;

/// The connections of one thread.
struct Connections<S> {
    service: S,
    files: FileBudget,
    slots: Arc<Semaphore>,
    tasks: TaskTracker,
}

/// Serves on the calling thread until shutdown, then waits up to the drain timeout for open connections.
pub(super) fn run<R>(
    stack: &ServiceStack<R>,
    tls: Option<&ServerConfig>,
    listeners: Vec<Listener>,
) -> io::Result<()>
where
    R: Fn(&mut ServiceConfig) + Clone + 'static,
{
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(MAX_BLOCKING_THREADS)
        .build()?;
    System::with_tokio_rt(|| runtime).block_on(async {
        match tls {
            Some(tls) => serve(stack, stack.secure(tls), listeners).await,
            None => serve(stack, stack.plain(), listeners).await,
        }
    })
}

async fn serve<R, F>(
    stack: &ServiceStack<R>,
    factory: F,
    listeners: Vec<Listener>,
) -> io::Result<()>
where
    F: ServiceFactory<Accepted, Config = (), InitError = ()>,
    <F::Service as Service<Accepted>>::Future: 'static,
{
    let service = factory.new_service(()).await;
    let slots = stack.config.max_connections.min(Semaphore::MAX_PERMITS);
    let connections = Connections {
        service: service.map_err(|()| io::Error::other("the routes cannot be set up"))?,
        files: stack.files.clone(),
        slots: Arc::new(Semaphore::new(slots)),
        tasks: TaskTracker::new(),
    };
    let mut loops = Vec::new();
    for listener in listeners {
        loops.push(connections.accept(listener.register()?));
    }
    stack.shutdown.run_until_cancelled(join_all(loops)).await;
    connections.tasks.close();
    // Connections that are still open after the timeout are closed.
    let _ = tokio::time::timeout(stack.config.drain, connections.tasks.wait()).await;
    Ok(())
}

impl<S: Service<Accepted, Future: 'static>> Connections<S> {
    /// Accepts connections while the thread has room for them and for their handshakes.
    async fn accept(&self, acceptor: Acceptor) {
        loop {
            // Wait for a free connection slot, but do not hold it while waiting for a client: another listener may need
            // the last one.
            drop(self.slots.acquire().await);
            // The readiness check cannot fail.
            let _ = poll_fn(|context| self.service.poll_ready(context)).await;
            let (socket, file) = acceptor
                .accept(|| self.files.acquire_or_spare("https"))
                .await;
            let slot = Arc::clone(&self.slots).acquire_owned().await;
            let socket = match TcpStream::from_std(socket.into()) {
                Ok(socket) => socket,
                Err(error) => {
                    tracing::debug!(%error, "connection closed before it was served");
                    continue;
                }
            };
            let is_spare = file.is_spare();
            let served = self.service.call(Accepted { socket, is_spare });
            spawn(self.tasks.track_future(async move {
                // The service has already logged any error.
                let _ = served.await;
                drop((slot, file));
            }));
        }
    }
}
