//! A node's limits on lagging subscribers, which have fallen behind and read the log from their own cursors.

use std::sync::Arc;

use roost_model::memory::Buffer;
use roost_model::pool::SharedPool;
use tokio::sync::Semaphore;

/// Maximum number of lagging subscribers without a kept session.
const MAX_LAGGING_SUBSCRIBERS: usize = 64;
/// Maximum number of pages that are read concurrently.
const MAX_READS: usize = 32;
/// Maximum size of the messages that are read ahead of their subscribers.
const MAX_READ_AHEAD_BYTES: usize = 128 << 20;

/// The permits that all hubs of a node share.
#[derive(Debug, Clone)]
pub(crate) struct Budget {
    pub(super) subscribers: SharedPool,
    pub(super) reads: SharedPool,
    /// The read-ahead budget. It is not divided among hubs, because every subscriber can read a minimum amount without
    /// a permit.
    pub(super) bytes: Arc<Semaphore>,
}

impl Default for Budget {
    fn default() -> Self {
        let bytes = Arc::new(Semaphore::new(MAX_READ_AHEAD_BYTES));
        Buffer::SubscriberReadAhead.track(&bytes, |free| {
            MAX_READ_AHEAD_BYTES - free.available_permits()
        });
        Self {
            subscribers: SharedPool::new(MAX_LAGGING_SUBSCRIBERS),
            reads: SharedPool::new(MAX_READS),
            bytes,
        }
    }
}
