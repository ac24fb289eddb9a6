//! A node's limits on the subscribers that read the log from their own cursors.

use std::sync::Arc;

use tokio::sync::Semaphore;

/// Maximum number of such subscribers without a kept session.
const MAX_LAGGING_SUBSCRIBERS: usize = 64;
/// Maximum number of pages that are read concurrently.
const MAX_READS: usize = 32;
/// Maximum size of the messages that are read ahead of their subscribers.
const MAX_READ_AHEAD_BYTES: usize = 128 << 20;

/// The permits that all hubs of a node share.
#[derive(Debug, Clone)]
pub(crate) struct Budget {
    pub(super) subscribers: Arc<Semaphore>,
    pub(super) reads: Arc<Semaphore>,
    pub(super) bytes: Arc<Semaphore>,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            subscribers: Arc::new(Semaphore::new(MAX_LAGGING_SUBSCRIBERS)),
            reads: Arc::new(Semaphore::new(MAX_READS)),
            bytes: Arc::new(Semaphore::new(MAX_READ_AHEAD_BYTES)),
        }
    }
}
