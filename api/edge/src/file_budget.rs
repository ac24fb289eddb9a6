//! The budget of file descriptors for client connections, shared by all listeners of a node.
//!
//! A process that runs out of files cannot write its databases or reach other nodes, so connections get only a part of
//! them. Every accepted socket holds a permit from `accept` to `close`, whether or not it ever finishes a handshake.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use crate::metrics;

/// A count of open files with a limit that may change. Clones share it. The default has no limit.
#[derive(Debug, Clone)]
pub struct FileBudget {
    regular: Arc<Pool>,
    /// The reserve for operators and back ends, while the regular files are all in use.
    spare: Arc<Pool>,
    rejected: Arc<AtomicU64>,
}

/// A permit for one open file, released on drop.
#[derive(Debug)]
pub struct FilePermit {
    pool: Arc<Pool>,
}

#[derive(Debug)]
struct Pool {
    limit: AtomicUsize,
    used: AtomicUsize,
    is_spare: bool,
}

// === impl FileBudget ===

impl Default for FileBudget {
    fn default() -> Self {
        FileBudget::new(usize::MAX, 0)
    }
}

impl FileBudget {
    /// A budget of `limit` files, and `spare` more for [`FileBudget::acquire_or_spare`].
    pub fn new(limit: usize, spare: usize) -> Self {
        metrics::register_rejection_counters();
        FileBudget {
            regular: Pool::new(limit, false),
            spare: Pool::new(spare, true),
            rejected: Arc::default(),
        }
    }

    /// Changes the limit. Lowering it does not close existing connections.
    pub fn set_limit(&self, limit: usize) {
        self.regular.limit.store(limit, Relaxed);
    }

    /// Returns the number of file descriptors in use, including those from the reserve.
    pub fn used(&self) -> usize {
        self.regular.used.load(Relaxed) + self.spare.used.load(Relaxed)
    }

    /// Acquires a permit. If none is left, counts a rejection for `listener` and returns `None`.
    pub fn acquire(&self, listener: &'static str) -> Option<FilePermit> {
        let permit = self.regular.acquire();
        if permit.is_none() {
            self.count_rejection(listener);
        }
        permit
    }

    /// Like [`FileBudget::acquire`], but falls back to the reserve. Use it for connections that may come from an
    /// operator.
    pub fn acquire_or_spare(&self, listener: &'static str) -> Option<FilePermit> {
        let permit = self.regular.acquire().or_else(|| self.spare.acquire());
        if permit.is_none() {
            self.count_rejection(listener);
        }
        permit
    }

    /// Counts a client that is rejected for lack of file descriptors.
    pub fn count_rejection(&self, listener: &'static str) {
        self.rejected.fetch_add(1, Relaxed);
        metrics::connection_rejected(listener);
    }

    /// The number of rejections since the last call.
    pub fn take_rejections(&self) -> u64 {
        self.rejected.swap(0, Relaxed)
    }
}

// === impl FilePermit ===

impl FilePermit {
    /// Returns whether the permit comes from the reserve, which devices must not keep.
    pub fn is_spare(&self) -> bool {
        self.pool.is_spare
    }
}

impl Drop for FilePermit {
    fn drop(&mut self) {
        self.pool.used.fetch_sub(1, Relaxed);
    }
}

// === impl Pool ===

impl Pool {
    fn new(limit: usize, is_spare: bool) -> Arc<Pool> {
        Arc::new(Pool {
            limit: AtomicUsize::new(limit),
            used: AtomicUsize::new(0),
            is_spare,
        })
    }

    fn acquire(self: &Arc<Self>) -> Option<FilePermit> {
        let before = self.used.fetch_add(1, Relaxed);
        let permit = FilePermit {
            pool: Arc::clone(self),
        };
        (before < self.limit.load(Relaxed)).then_some(permit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spare_permits_are_used_only_on_request_and_as_a_last_resort() {
        let budget = FileBudget::new(1, 1);
        let regular = budget.acquire_or_spare("https").unwrap();
        assert!(!regular.is_spare() && budget.acquire("mqtt").is_none());
        let spare = budget.acquire_or_spare("https").unwrap();
        assert!(spare.is_spare() && budget.acquire_or_spare("https").is_none());
        assert_eq!((budget.used(), budget.take_rejections()), (2, 2));
        drop(regular);
        assert!(budget.acquire("mqtt").is_some());
        budget.set_limit(0);
        assert!(budget.acquire("mqtt").is_none());
        assert_eq!((budget.used(), budget.take_rejections()), (1, 1));
    }
}
