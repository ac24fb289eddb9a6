//! The state shared by a replica and its readers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::{Mutex, RwLock};
use roost_model::memory::Buffer;

use crate::change_feed::ChangeFeeds;
use crate::desired_change_buffer::DesiredChangeBuffer;
use crate::index_waiters::IndexWaiters;
use crate::sessions::Sessions;
use crate::staging::Staging;
use crate::table::partition_row::PartitionRow;
use crate::table::prefix::Prefix;
use crate::table::tail::Tail;
use crate::table::window::OpenWindow;

/// The in-memory state that readers see. `published` is updated after each write to the store, never before.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) published: RwLock<Published>,
    /// Changes only while `published` is locked for writing.
    pub(crate) tail: RwLock<Tail>,
    pub(crate) sessions: RwLock<Sessions>,
    /// The in-memory part of the event index. It is ahead of the store while entries are applied.
    pub(crate) open_window: RwLock<OpenWindow>,
    pub(crate) desired_changes: RwLock<DesiredChangeBuffer>,
    pub(crate) change_feeds: ChangeFeeds,
    pub(crate) index_waiters: IndexWaiters,
    /// The number of messages that have expired. It is ahead of the store while entries are applied.
    expired_messages: AtomicU64,
    /// The size of the file content that was recorded since the replica was opened. It is ahead of the store too.
    pub(crate) file_bytes_written: AtomicU64,
    pub(crate) event_bytes_written: AtomicU64,
    exports: AtomicUsize,
    /// Locked while entries are applied or a snapshot is adopted, and while events are staged.
    pub(crate) staging: Mutex<Staging>,
    /// The key below which the files of trimmed events were last dropped.
    pub(crate) reclaimed_to: RwLock<Vec<u8>>,
}

/// The replica's current key prefix and partition row, as readers see them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Published {
    pub(crate) prefix: Prefix,
    pub(crate) row: PartitionRow,
}

/// Prevents dropping files of deleted rows while a view may still read them.
#[derive(Debug)]
pub(crate) struct ExportGuard {
    shared: Arc<Shared>,
}

impl Shared {
    pub(crate) fn new(
        published: Published,
        tail: Tail,
        sessions: Sessions,
        open_window: OpenWindow,
        staging: Staging,
    ) -> Arc<Self> {
        let shared = Arc::new(Self {
            published: RwLock::new(published),
            tail: RwLock::new(tail),
            sessions: RwLock::new(sessions),
            open_window: RwLock::new(open_window),
            desired_changes: RwLock::default(),
            change_feeds: ChangeFeeds::default(),
            index_waiters: IndexWaiters::default(),
            expired_messages: AtomicU64::new(0),
            file_bytes_written: AtomicU64::new(0),
            event_bytes_written: AtomicU64::new(0),
            exports: AtomicUsize::new(0),
            staging: Mutex::new(staging),
            reclaimed_to: RwLock::default(),
        });
        Buffer::DesiredChanges.track(&shared, |shared| shared.desired_changes.read().bytes());
        shared
    }

    pub(crate) fn published(&self) -> Published {
        *self.published.read()
    }

    pub(crate) fn tail(&self) -> Tail {
        self.tail.read().clone()
    }

    /// Returns a guard, which must be acquired before opening the view that it protects.
    pub(crate) fn export_guard(self: &Arc<Self>) -> ExportGuard {
        self.exports.fetch_add(1, Ordering::SeqCst);
        ExportGuard {
            shared: Arc::clone(self),
        }
    }

    pub(crate) fn add_expired_messages(&self, count: u64) {
        if count > 0 {
            self.expired_messages.fetch_add(count, Ordering::Relaxed);
        }
    }

    pub(crate) fn expired_messages(&self) -> u64 {
        self.expired_messages.load(Ordering::Relaxed)
    }

    pub(crate) fn has_exports(&self) -> bool {
        self.exports.load(Ordering::SeqCst) > 0
    }
}

impl Drop for ExportGuard {
    fn drop(&mut self) {
        self.shared.exports.fetch_sub(1, Ordering::SeqCst);
    }
}
