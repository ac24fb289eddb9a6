//! The state database: tables without a write-ahead log, flushed together.
//!
//! A write is in memory until [`StateStore::flush`], which puts everything written before it on disk, atomically across
//! all tables. After a crash the database holds a prefix of the writes, consistent over all tables; callers store their
//! replay position with their rows. [`StateStore::ingest`], [`StateStore::drop_files_in_range`] and
//! [`StateStore::drop_shard`] change files and so are durable at once.

mod backlog;
mod blobs;
mod bulk;
mod compaction;
mod compression;
mod cursor;
mod families;
mod files;
mod marker;
mod memory;
mod range;
mod removal;
mod repair;
mod scan;
mod shards;
mod view;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use parking_lot::{Mutex, RecursiveRwLock, RecursiveRwLockReadGuard};
use rocksdb::{
    Cache, Direction, ErrorKind, FlushOptions, LruCacheOptions, WriteBatch, WriteOptions,
};

use crate::batch::{Batch, Change};
use crate::error::EngineError;
use crate::failure::{Failed, Failure};
use crate::metrics;
use crate::options::{Compaction, StateOptions};
use crate::properties::name_file;
use crate::records;
use crate::table::{TableId, TableSpec};
pub use backlog::Backlog;
pub use bulk::BulkWriter;
pub use cursor::Cursor;
use families::{Database, Families, Family};
use range::KeyRange;
pub use removal::files_to_remove;
pub use repair::{DamagedFile, FileRepair};
pub use scan::{Row, Scan};
pub use view::View;
use view::Views;

/// The RocksDB property that counts a table's immutable, unflushed memtables.
const UNFLUSHED_BUFFERS: &str = "rocksdb.num-immutable-mem-table";

/// Creates the block cache. A file's index and its filter are single blocks that can exceed a megabyte, so in small
/// cache shards they would evict each other.
fn block_cache(bytes: usize) -> Cache {
    const MIN_SHARD_BYTES: usize = 16 << 20;
    const MAX_SHARDS: usize = 64;
    let mut options = LruCacheOptions::default();
    options.set_capacity(bytes);
    options.set_num_shard_bits((bytes / MIN_SHARD_BYTES).clamp(1, MAX_SHARDS).ilog2() as i32);
    Cache::new_lru_cache_opts(&options)
}

/// The state database of a node. Cheap to clone. It is flushed and closed when the last clone or [`View`] is dropped.
#[derive(Clone)]
pub struct StateStore {
    inner: Arc<Inner>,
}

struct Inner {
    families: Arc<Families>,
    /// Held exclusively while a shard is created or dropped; see [`StateStore::freeze_family_set`].
    family_set: RecursiveRwLock<()>,
    options: StateOptions,
    compaction: Compaction,
    /// The [version](StateStore::file_version) in which no compaction was due. Locked during a scheduled compaction, and
    /// while a damaged file is replaced.
    compacted: Mutex<Option<u64>>,
    cache: Cache,
    failure: Arc<Failure>,
    views: Arc<Views>,
    /// The number of batches written since the store was opened.
    writes: AtomicU64,
    written_bytes: ::metrics::Counter,
    /// The value of `writes` that the last flush covered. Locked during a flush.
    flushed: Mutex<u64>,
    stall_wrapper: OnceLock<StallWrapper>,
    /// The number of writes that have begun and not returned.
    pending_writes: AtomicU64,
    zstd_tables: Mutex<BTreeSet<TableId>>,
    damaged_files: Mutex<BTreeSet<DamagedFile>>,
}

/// A function that runs a stalled write, by calling its argument exactly once.
type StallWrapper = fn(&mut dyn FnMut());

impl std::fmt::Debug for StateStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateStore")
            .field("path", &self.db().path())
            .finish_non_exhaustive()
    }
}

// === impl StateStore ===

impl StateStore {
    /// Opens or creates the database with these tables. Every existing table must be listed.
    ///
    /// # Errors
    /// [`EngineError`] when the directory cannot be used or its contents are damaged.
    pub fn open(
        path: &Path,
        tables: &[TableSpec],
        options: StateOptions,
    ) -> Result<StateStore, EngineError> {
        Self::open_with(path, tables, options, Compaction::Automatic)
    }

    /// Like [`StateStore::open`], with a choice of who compacts. Either must be followed by
    /// [`StateStore::recover_removed_rows`] if files can have been damaged.
    pub fn open_with(
        path: &Path,
        tables: &[TableSpec],
        options: StateOptions,
        compaction: Compaction,
    ) -> Result<StateStore, EngineError> {
        records::recover(path)?;
        let inspect = || Self::open_files(path, tables, options.clone(), None);
        loop {
            removal::remove_marked_files(path, inspect)?;
            let opened = Self::open_files(path, tables, options.clone(), Some(compaction));
            match opened.map_err(|error| name_file(path, error)) {
                Err(EngineError::Corruption(message))
                    if message.contains(".sst")
                        && inspect().is_ok_and(|store| store.mark_for_removal(&message)) => {}
                opened => return opened,
            }
        }
    }

    /// Opens the database as it is. See [`Families::open`] for `compaction`.
    fn open_files(
        path: &Path,
        tables: &[TableSpec],
        options: StateOptions,
        compaction: Option<Compaction>,
    ) -> Result<StateStore, EngineError> {
        let cache = block_cache(options.cache_bytes);
        let inner = Inner {
            families: Arc::new(Families::open(path, tables, &options, &cache, compaction)?),
            family_set: RecursiveRwLock::default(),
            options,
            compaction: compaction.unwrap_or(Compaction::Scheduled),
            compacted: Mutex::default(),
            cache,
            failure: Arc::default(),
            views: Arc::default(),
            writes: AtomicU64::new(0),
            written_bytes: metrics::state_bytes(),
            flushed: Mutex::new(0),
            stall_wrapper: OnceLock::new(),
            pending_writes: AtomicU64::new(0),
            zstd_tables: Mutex::default(),
            damaged_files: Mutex::default(),
        };
        Ok(StateStore {
            inner: Arc::new(inner),
        })
    }

    /// Applies a batch atomically; readable when this returns, durable after the next flush.
    ///
    /// # Errors
    /// [`EngineError::Refused`] for an unknown table, and then nothing has changed; any other error puts the store
    /// out of service.
    pub fn write(&self, batch: Batch) -> Result<(), EngineError> {
        self.inner.failure.check()?;
        self.inner.pending_writes.fetch_add(1, Ordering::Relaxed);
        let mut written = self.write_rows(&batch, false);
        if matches!(&written, Ok(Err(error)) if error.kind() == ErrorKind::Incomplete) {
            let wait = self.inner.stall_wrapper.get().copied();
            wait.unwrap_or(|write| write())(&mut || written = self.write_rows(&batch, true));
        }
        self.inner.pending_writes.fetch_sub(1, Ordering::Relaxed);
        self.poison_on_error(written?)?;
        self.inner.writes.fetch_add(1, Ordering::AcqRel);
        self.inner.written_bytes.increment(batch.byte_len() as u64);
        Ok(())
    }

    /// Runs writes that stall on flushes or compactions inside `wrapper`, which can first move its thread's other work
    /// elsewhere. Only the first call has an effect.
    pub fn wrap_stalled_writes(&self, wrapper: StallWrapper) {
        self.inner.stall_wrapper.get_or_init(|| wrapper);
    }

    /// Returns the number of finished writes, if another one is pending. It stays the same while the store is stuck,
    /// whether RocksDB delays writes on purpose or one of its threads hangs with a lock.
    pub fn pending_after(&self) -> Option<u64> {
        let is_pending = self.inner.pending_writes.load(Ordering::Relaxed) > 0;
        is_pending.then(|| self.inner.writes.load(Ordering::Acquire))
    }

    /// Writes `batch`. Unless `may_wait` is set, a write that would be stalled changes nothing and fails as incomplete.
    fn write_rows(
        &self,
        batch: &Batch,
        may_wait: bool,
    ) -> Result<Result<(), rocksdb::Error>, EngineError> {
        let mut rows = WriteBatch::with_capacity_bytes(batch.encoded_len_hint());
        for (table, change) in batch.changes() {
            let family = &self.family(table, change.first_key())?;
            match change {
                Change::Put { key, value } => rows.put_cf(family, key, value),
                Change::Delete { key } => rows.delete_cf(family, key),
                Change::DeleteRange { from, to } => {
                    self.forget_missing_rows(table, |key| (from..to).contains(&key));
                    rows.delete_range_cf(family, from, to);
                }
            }
        }
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        options.set_no_slowdown(!may_wait);
        // A write that races with the drop of its shard must not put the store out of service.
        options.set_ignore_missing_column_families(true);
        Ok(self.db().write_opt(rows, &options))
    }

    /// Reads one row.
    ///
    /// # Errors
    /// [`EngineError`] when the disk cannot be read.
    pub fn get(&self, table: TableId, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let family = self.family(table, key)?;
        let row = self.db().get_cf(&family, key).map_err(|error| {
            let range = KeyRange::of_key(self.db(), family, key);
            self.inner
                .failure
                .on_read(range.explain(error, Direction::Forward))
        })?;
        Ok(row.map(Bytes::from))
    }

    /// The rows from `from` (inclusive) to `to` (exclusive), ascending, as of now.
    pub fn scan(&self, table: TableId, from: &[u8], to: &[u8]) -> Scan<'_> {
        match self.family(table, from) {
            Ok(family) => Scan::over(
                KeyRange::new(self.db(), family, from, to),
                &self.inner.failure,
            ),
            Err(error) => Scan::failed(error),
        }
    }

    /// The first row at or after `from` and before `to`.
    ///
    /// # Errors
    /// [`EngineError`] when the disk cannot be read.
    pub fn first_from(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> Result<Option<Row>, EngineError> {
        self.scan(table, from, to).next().transpose()
    }

    /// The last row at or after `from` and before `to`.
    ///
    /// # Errors
    /// [`EngineError`] when the disk cannot be read.
    pub fn last_before(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> Result<Option<Row>, EngineError> {
        let family = self.family(table, from)?;
        scan::last(
            &KeyRange::new(self.db(), family, from, to),
            &self.inner.failure,
        )
    }

    /// Returns a consistent snapshot of all tables.
    pub fn view(&self) -> View {
        let Inner {
            families,
            views,
            failure,
            ..
        } = &*self.inner;
        View::open(Arc::clone(families), Arc::clone(views), Arc::clone(failure))
    }

    /// Flushes all tables atomically. Blocks; callers that arrive during a flush share the next one. Does nothing if
    /// there are no new writes.
    ///
    /// # Errors
    /// [`EngineError`] when it could not be written; the store is out of service then.
    pub fn flush(&self) -> Result<(), EngineError> {
        let writes_at_call = self.inner.writes.load(Ordering::Acquire);
        let mut flushed = self.inner.flushed.lock();
        self.inner.failure.check()?;
        if *flushed >= writes_at_call {
            return Ok(());
        }
        let covered = self.inner.writes.load(Ordering::Acquire);
        let _family_set = self.freeze_family_set();
        let families = self.inner.families.all();
        let families: Vec<_> = families.iter().collect();
        let mut options = FlushOptions::default();
        options.set_wait(true);
        let started = Instant::now();
        self.poison_on_error(self.db().flush_cfs_opt(&families, &options))?;
        // An unpatched RocksDB may have waited for a flush in progress, and not for this one.
        while cfg!(uncorrected_rocksdb) && self.is_flushing(&families)? {
            self.poison_on_error(self.db().flush_cfs_opt(&families, &options))?;
        }
        metrics::state_flushed(started.elapsed());
        *flushed = covered;
        Ok(())
    }

    /// Resolves when a write or flush has failed, or a read has found corruption. Every later write gets
    /// [`EngineError::Poisoned`], and the node must restart.
    pub fn failed(&self) -> Failed {
        self.inner.failure.failed()
    }

    /// Puts the store out of service as a failed write does.
    pub fn fail(&self, reason: &str) {
        self.inner.failure.set(&EngineError::Io(reason.into()));
    }

    fn is_flushing(&self, families: &[&Family<'_>]) -> Result<bool, EngineError> {
        for family in families {
            let pending = self
                .db()
                .property_int_value_cf(*family, UNFLUSHED_BUFFERS)?;
            if pending.is_none_or(|buffers| buffers > 0) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn db(&self) -> &Database {
        self.inner.families.db()
    }

    fn family(&self, table: TableId, key: &[u8]) -> Result<Family<'_>, EngineError> {
        self.inner.families.for_key(table, key)
    }

    /// Returns a guard that keeps shards from being created or dropped. Every call that may flush must hold it: RocksDB
    /// lists the column families before it stops writes, so a flush would miss a batch's rows in a shard created in
    /// between. Taking the guard does not wait for a pending shard creation, which a long compaction may be blocking.
    fn freeze_family_set(&self) -> RecursiveRwLockReadGuard<'_, ()> {
        self.inner.family_set.read()
    }

    /// Puts the store out of service if `result` is an error.
    fn poison_on_error<T>(
        &self,
        result: Result<T, impl Into<EngineError>>,
    ) -> Result<T, EngineError> {
        let result = result.map_err(|error| name_file(self.db().path(), error));
        result.inspect_err(|error| {
            // Writes fail with the error of a compaction that has met a damaged block.
            if let EngineError::Corruption(message) = error {
                self.mark_for_removal(message);
            }
            self.inner.failure.set(error);
        })
    }
}

#[cfg(test)]
mod tests;
