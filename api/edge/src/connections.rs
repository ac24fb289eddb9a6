//! The connections of a server that runs one tokio task for each.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::accept::Acceptor;
use crate::file_budget::FileBudget;

/// The accept loops and connection tasks of one server.
#[derive(Debug, Clone)]
pub struct ConnectionTasks {
    /// The server's name in metrics and logs.
    name: &'static str,
    permits: Arc<Semaphore>,
    files: FileBudget,
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

impl ConnectionTasks {
    /// Connections beyond `limit` wait in the listen backlog, and those beyond `files` are closed.
    pub fn new(
        name: &'static str,
        limit: usize,
        files: FileBudget,
        shutdown: CancellationToken,
    ) -> Self {
        Self {
            name,
            permits: Arc::new(Semaphore::new(limit.min(Semaphore::MAX_PERMITS))),
            files,
            tasks: TaskTracker::new(),
            shutdown,
        }
    }

    /// Spawns a loop that runs `serve` in a new task for each connection, until shutdown.
    pub fn accept<F>(&self, listener: Acceptor, serve: impl Fn(OwnedFd) -> F + Send + 'static)
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let this = self.clone();
        let accepting = async move {
            while let Ok(permit) = Arc::clone(&this.permits).acquire_owned().await {
                let (socket, file) = listener.accept(|| this.files.acquire(this.name)).await;
                // Unboxed, the future would take up its size twice in the task.
                let serving = Box::pin(serve(socket));
                this.tasks.spawn(async move {
                    if let Err(error) = serving.await {
                        tracing::debug!(%error, "connection closed before it was served");
                    }
                    drop((permit, file));
                });
            }
        };
        let shutdown = self.shutdown.clone();
        self.tasks
            .spawn(shutdown.run_until_cancelled_owned(accepting));
    }

    /// Waits for shutdown, and then up to `timeout` for the listeners and connections to close.
    pub async fn stopped(self, timeout: Duration) {
        self.shutdown.cancelled().await;
        self.tasks.close();
        let ended = tokio::time::timeout(timeout, self.tasks.wait()).await;
        if ended.is_err() {
            tracing::warn!("{} connections did not end in time", self.name);
        }
    }
}
