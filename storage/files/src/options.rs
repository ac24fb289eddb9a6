//! The limits and timeouts of a store.

use std::io;
use std::time::Duration;

use futures::future::BoxFuture;

type Operation = Box<dyn FnOnce() + Send>;

/// The limits and timeouts of a [`FileStore`](crate::FileStore).
#[derive(Debug, Clone)]
pub struct Options {
    /// This node refuses to write while its disk has fewer free bytes than this.
    pub min_free_bytes: u64,
    /// A block is synced whenever this many of its bytes are unsynced.
    pub sync_bytes: u64,
    /// Maximum concurrent disk operations. Each takes one blocking thread and at most two open files.
    pub io_threads: usize,
    /// Maximum number of blocks and block lists that this node writes concurrently.
    pub max_writes: usize,
    /// Maximum bytes queued for one replica and not yet written by it.
    pub peer_buffer_bytes: usize,
    /// How long a write may be queued before it fails with [`WriteError::Busy`](crate::WriteError::Busy).
    pub queue_timeout: Duration,
    /// How long a replica may take to respond before it counts as unreachable.
    pub peer_timeout: Duration,
    /// How long a body may stall before its write fails.
    pub body_timeout: Duration,
    /// Runs a disk operation where it may block. By default that is one of tokio's blocking threads.
    pub run_blocking: fn(Operation) -> BoxFuture<'static, io::Result<()>>,
    /// Whether files and folders are synced. Only a simulation turns this off.
    pub sync: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            min_free_bytes: 1 << 30,
            sync_bytes: 2 << 20,
            io_threads: 8,
            max_writes: 2048,
            peer_buffer_bytes: 16 << 20,
            queue_timeout: Duration::from_secs(30),
            peer_timeout: Duration::from_secs(15),
            body_timeout: Duration::from_secs(60),
            run_blocking: |operation| {
                let task = tokio::task::spawn_blocking(operation);
                Box::pin(async { task.await.map_err(io::Error::other) })
            },
            sync: true,
        }
    }
}
