//! The in-memory state of one Raft group, including its tail (the newest entries and the log's metadata).

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use super::GroupId;
use super::tail::Tail;

/// No group's share of the cache is smaller than this, in bytes.
const MIN_SHARE_BYTES: usize = 64 << 10;

/// One Raft group's state. It has two locks, so that a writer waiting for room in the queue does not block readers or
/// the flusher.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) id: GroupId,
    /// Held from a change of `tail` until it is queued, so that the queue has the same order as the tail.
    pub(super) order: Mutex<()>,
    pub(super) tail: Mutex<Tail>,
}

/// How much of the cache a group may fill.
#[derive(Debug)]
pub(super) struct CacheShare {
    bytes: usize,
    groups: AtomicUsize,
}

// === impl Group ===

impl Group {
    pub(super) fn new(id: GroupId) -> Group {
        Group::with_tail(id, Tail::default())
    }

    pub(super) fn with_tail(id: GroupId, tail: Tail) -> Group {
        Group {
            id,
            order: Mutex::new(()),
            tail: Mutex::new(tail),
        }
    }
}

// === impl CacheShare ===

impl CacheShare {
    pub(super) fn new(bytes: usize, groups: usize) -> CacheShare {
        CacheShare {
            bytes,
            groups: AtomicUsize::new(groups),
        }
    }

    pub(super) fn set_groups(&self, groups: usize) {
        self.groups.store(groups, Ordering::Relaxed);
    }

    /// Returns the number of bytes that each group may cache.
    pub(super) fn bytes_per_group(&self) -> usize {
        let share = self.bytes / self.groups.load(Ordering::Relaxed).max(1);
        share.max(MIN_SHARE_BYTES.min(self.bytes))
    }
}
