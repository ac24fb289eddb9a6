//! Group commit: queued changes become one batch and one fsync, then their completions run.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Instant;

use parking_lot::Mutex;
use rocksdb::{ColumnFamily, DB, WriteBatch, WriteOptions};

use super::GroupId;
use super::group::CacheShare;
use super::layout::{self, Mark, end_of, entry_key, mark_key};
use super::queue::{Operation, Queue};
use super::tail::Change;
use super::wal_watch::WalWatch;
use crate::error::EngineError;
use crate::failure::Failure;
use crate::metrics::LogMetrics;

/// A batch is closed once it reaches this size.
const BATCH_BYTES: usize = 1 << 20;

/// Writes queued changes to disk. Runs on its own thread, or is stepped manually by a [`LogDrive`](super::LogDrive).
pub(super) struct Flusher {
    pub(super) db: Arc<DB>,
    pub(super) queue: Arc<Queue>,
    pub(super) failure: Arc<Failure>,
    pub(super) cache: Arc<CacheShare>,
    pub(super) wal: Arc<Mutex<Option<WalWatch>>>,
    /// The number of fsyncs that `step` has performed.
    pub(super) syncs: AtomicU64,
    pub(super) metrics: LogMetrics,
}

/// The result of one step of a [`LogDrive`](super::LogDrive).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The queue was empty.
    Idle,
    /// The step completed only operations that needed no write.
    Written,
    /// The step wrote a batch and, unless the write failed, called fsync.
    Synced,
}

// === impl Flusher ===

impl Flusher {
    /// Starts the thread. It ends when the queue is closed and empty.
    pub(super) fn start(self) -> Result<JoinHandle<()>, EngineError> {
        Ok(std::thread::Builder::new()
            .name("log-writer".into())
            .spawn(move || self.run())?)
    }

    fn run(self) {
        let mut batch = Vec::new();
        while self.queue.pop_batch(&mut batch, BATCH_BYTES) {
            self.flush(&mut batch);
        }
    }

    /// Writes one batch of queued changes and runs their completions.
    pub(super) fn step(&self) -> Step {
        let mut batch = Vec::new();
        self.queue.try_pop_batch(&mut batch, BATCH_BYTES);
        if batch.is_empty() {
            return Step::Idle;
        }
        let synced = batch.iter().any(Operation::needs_sync);
        self.flush(&mut batch);
        if !synced {
            return Step::Written;
        }
        self.syncs.fetch_add(1, Ordering::Release);
        Step::Synced
    }

    /// Writes one batch of queued changes and fails them, like a disk whose fsync fails.
    pub(super) fn refuse(&self, reason: &str) {
        let mut batch = Vec::new();
        self.queue.try_pop_batch(&mut batch, BATCH_BYTES);
        let refused = Err(EngineError::Io(reason.into()));
        let result = self.write(&batch).and(refused);
        self.finish(&mut batch, &result);
    }

    fn flush(&self, batch: &mut Vec<Operation>) {
        let result = self.failure.check().and_then(|()| self.write(batch));
        self.finish(batch, &result);
    }

    fn finish(&self, batch: &mut Vec<Operation>, result: &Result<(), EngineError>) {
        if let Err(error) = result {
            // Never retry: after a failed fsync the kernel may have dropped the pages.
            self.failure.set(error);
        }
        self.queue.release(batch.iter().map(Operation::cost).sum());
        let cache_bytes = self.cache.bytes_per_group();
        for operation in batch.drain(..) {
            Flusher::complete(operation, result, cache_bytes);
        }
    }

    fn write(&self, operations: &[Operation]) -> Result<(), EngineError> {
        let entries = layout::family(&self.db, layout::ENTRIES)?;
        let marks = layout::family(&self.db, layout::MARKS)?;
        let bytes = operations.iter().map(Operation::cost).sum();
        let mut batch = WriteBatch::with_capacity_bytes(bytes);
        for operation in operations {
            add_to_batch(&mut batch, operation, entries, marks);
        }
        if batch.is_empty() {
            return Ok(());
        }
        let to_sync = operations
            .iter()
            .filter(|operation| operation.needs_sync())
            .count();
        let mut options = WriteOptions::default();
        options.set_sync(true);
        let started = Instant::now();
        self.db.write_opt(batch, &options)?;
        if let Some(wal) = &mut *self.wal.lock() {
            wal.note_write(self.db.path())?;
        }
        let count = operations.iter().map(Operation::entry_count).sum();
        self.metrics.synced(started.elapsed(), to_sync, count);
        self.metrics
            .written(count, operations.iter().map(Operation::entry_bytes).sum());
        Ok(())
    }

    fn complete(operation: Operation, result: &Result<(), EngineError>, cache_bytes: usize) {
        let result = match (operation.change, result) {
            (Change::Refused(error), _) => Err(error),
            (Change::Append { append, .. }, Ok(())) => {
                operation.group.tail.lock().durable(append, cache_bytes);
                Ok(())
            }
            (_, result) => result.clone(),
        };
        let Some(done) = operation.done else { return };
        // A panic must not keep the other completions from running.
        if catch_unwind(AssertUnwindSafe(|| done(result))).is_err() {
            tracing::error!(
                group = operation.group.id.0,
                "a completion of the log has panicked"
            );
        }
    }
}

fn add_to_batch(
    batch: &mut WriteBatch,
    operation: &Operation,
    entries: &ColumnFamily,
    marks: &ColumnFamily,
) {
    let group = operation.group.id;
    match &operation.change {
        Change::Append {
            first,
            entries: appended,
            ..
        } => {
            for (index, entry) in (*first..).zip(appended) {
                batch.put_cf(entries, entry_key(group, index), entry);
            }
        }
        Change::Vote(vote) => batch.put_cf(marks, mark_key(Mark::Vote, group), vote),
        Change::Truncate(removed) => delete_entries(batch, entries, group, removed),
        Change::Purge { removed, purged } => {
            delete_entries(batch, entries, group, removed);
            batch.put_cf(
                marks,
                mark_key(Mark::Purged, group),
                layout::encode_purged(purged),
            );
        }
        Change::Destroy { ended } => {
            batch.delete_range_cf(entries, &entry_key(group, 0)[..], &end_of(group)[..]);
            for mark in [Mark::Committed, Mark::Purged] {
                batch.delete_cf(marks, mark_key(mark, group));
            }
            if let Some(ended) = ended {
                batch.put_cf(marks, mark_key(Mark::Ended, group), ended);
            }
        }
        Change::Remove => {
            batch.delete_range_cf(entries, &entry_key(group, 0)[..], &end_of(group)[..]);
            for mark in layout::MARK_KINDS {
                batch.delete_cf(marks, mark_key(mark, group));
            }
        }
        Change::Nothing | Change::Refused(_) => {}
    }
    if let Some(committed) = &operation.committed {
        batch.put_cf(marks, mark_key(Mark::Committed, group), committed);
    }
}

fn delete_entries(
    batch: &mut WriteBatch,
    entries: &ColumnFamily,
    group: GroupId,
    indexes: &Range<u64>,
) {
    if !indexes.is_empty() {
        let from = entry_key(group, indexes.start);
        let to = entry_key(group, indexes.end);
        batch.delete_range_cf(entries, from, to);
    }
}
