//! The log database, which holds every Raft group's log and vote. A single flusher thread writes them in batches.
//!
//! ```text
//!  group 1 append ─┐
//!  group 2 vote   ─┼─► queue (one, FIFO) ─► flusher: one batch, one fsync ─► completions, in order
//!  group 1 append ─┘
//! ```
//!
//! Entries can be read as soon as they are appended; they are durable when their completion callback runs. Changes
//! that are queued during an fsync go into the next batch, so batches grow with load and no timer is
//! involved.

mod drive;
mod flusher;
mod group;
mod handle;
mod layout;
mod memory;
mod missing_files;
mod queue;
mod recovery;
mod tail;
mod tidy;
mod wal_watch;

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::JoinHandle;

use bytes::Bytes;
use parking_lot::Mutex;
use rocksdb::properties::LIVE_SST_FILES_SIZE;
use rocksdb::{ColumnFamilyDescriptor, DB, Options};

use crate::error::EngineError;
use crate::failure::{Failed, Failure};
use crate::files;
use crate::metrics::LogMetrics;
use crate::options::LogOptions;
use crate::properties::name_file;
use crate::records;
pub use drive::LogDrive;
use flusher::Flusher;
pub use flusher::Step;
use group::{CacheShare, Group};
pub use handle::GroupLog;
pub use queue::{AppendGroup, Completion};
use queue::{Operation, Queue};
use tail::{Change, Tail};
use wal_watch::WalWatch;
pub use wal_watch::find_lost_wal;

/// A Raft group within the node's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId(pub u32);

/// The log database of a node. Cheap to clone. It is closed when the last clone or [`GroupLog`] is dropped.
#[derive(Clone)]
pub struct LogStore {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    db: Arc<DB>,
    queue: Arc<Queue>,
    failure: Arc<Failure>,
    cache: Arc<CacheShare>,
    groups: Mutex<HashMap<GroupId, Arc<Group>>>,
    writer: Mutex<Writer>,
    wal: Arc<Mutex<Option<WalWatch>>>,
}

/// The consumer of the write queue.
enum Writer {
    Thread(JoinHandle<()>),
    /// No writer thread: a [`LogDrive`] or the caller that needs a write performs it. For the simulation.
    Driven(Arc<Flusher>),
    Stopped,
}

impl std::fmt::Debug for LogStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogStore")
            .field("path", &self.inner.db.path())
            .finish_non_exhaustive()
    }
}

// === impl LogStore ===

impl LogStore {
    /// Opens or creates the database, finds the groups in it and starts the flusher thread.
    ///
    /// # Errors
    /// [`EngineError`] when the directory cannot be used or its contents are damaged. A last write torn by a crash or
    /// power cut is not an error: it was never acknowledged, and is truncated.
    pub fn open(path: &Path, options: LogOptions) -> Result<LogStore, EngineError> {
        LogStore::open_threaded(path, &options.database()?, options)
    }

    /// Opens a log without its first damaged write and all later ones. It deletes those, so `path` should be a copy.
    ///
    /// # Errors
    /// As [`LogStore::open`], for damage outside the write-ahead log.
    pub fn open_truncated(path: &Path, options: LogOptions) -> Result<LogStore, EngineError> {
        let mut database = options.database()?;
        database.set_track_and_verify_wals_in_manifest(!records::truncate_at_damage(path)?);
        LogStore::open_threaded(path, &database, options)
    }

    fn open_threaded(
        path: &Path,
        database: &Options,
        options: LogOptions,
    ) -> Result<LogStore, EngineError> {
        LogStore::open_with(path, database, options, |flusher| {
            Ok((Writer::Thread(flusher.start()?), ()))
        })
        .map(|(store, ())| store)
    }

    /// Like [`LogStore::open`], but without a flusher thread: the returned [`LogDrive`] performs the writes. The queue
    /// is unbounded, because back-pressure would block the thread that drains it. The files are
    /// [disposable](LogOptions::disposable).
    ///
    /// # Errors
    /// As [`LogStore::open`].
    pub fn open_driven(
        path: &Path,
        options: LogOptions,
    ) -> Result<(LogStore, LogDrive), EngineError> {
        let options = LogOptions {
            queue_bytes: usize::MAX,
            disposable: true,
            ..options
        };
        LogStore::open_with(path, &options.database()?, options, |flusher| {
            let flusher = Arc::new(flusher);
            let drive = LogDrive::new(Arc::clone(&flusher));
            Ok((Writer::Driven(flusher), drive))
        })
    }

    fn open_with<T>(
        path: &Path,
        database: &Options,
        options: LogOptions,
        start_writer: impl FnOnce(Flusher) -> Result<(Writer, T), EngineError>,
    ) -> Result<(LogStore, T), EngineError> {
        records::recover(path)?;
        let families = [
            ColumnFamilyDescriptor::new(layout::ENTRIES, options.entries()),
            ColumnFamilyDescriptor::new(layout::MARKS, options.family()),
        ];
        let db = DB::open_cf_descriptors(database, path, families);
        let db = Arc::new(db.map_err(|error| name_file(path, error))?);
        let groups = recovery::load(&db)?;
        let cache = Arc::new(CacheShare::new(options.cache_bytes, groups.len()));
        let queue = Arc::new(Queue::new(options.queue_bytes));
        let failure = Arc::new(Failure::default());
        let wal = Arc::default();
        let (writer, output) = start_writer(Flusher {
            db: Arc::clone(&db),
            queue: Arc::clone(&queue),
            failure: Arc::clone(&failure),
            cache: Arc::clone(&cache),
            wal: Arc::clone(&wal),
            syncs: AtomicU64::default(),
            metrics: LogMetrics::register(),
        })?;
        let inner = Inner {
            db,
            queue,
            failure,
            cache,
            groups: Mutex::new(groups),
            writer: Mutex::new(writer),
            wal,
        };
        let inner = Arc::new(inner);
        Ok((LogStore { inner }, output))
    }

    /// Returns a handle to a group's log. The log of an unknown group is empty.
    ///
    /// # Errors
    /// [`EngineError::Poisoned`] when the store is out of service.
    pub fn group(&self, id: GroupId) -> Result<GroupLog, EngineError> {
        self.inner.failure.check()?;
        let mut groups = self.inner.groups.lock();
        let count_before = groups.len();
        let group = Arc::clone(groups.entry(id).or_insert_with(|| Arc::new(Group::new(id))));
        if groups.len() > count_before {
            self.inner.cache.set_groups(groups.len());
        }
        Ok(GroupLog::new(group, Arc::clone(&self.inner)))
    }

    /// Returns the groups that have stored data, in ascending order.
    pub fn groups(&self) -> Vec<GroupId> {
        let groups = self.inner.groups.lock();
        let stored = groups
            .values()
            .filter(|group| !group.tail.lock().is_empty());
        let mut ids: Vec<GroupId> = stored.map(|group| group.id).collect();
        ids.sort_unstable();
        ids
    }

    /// Removes the log of a group, durably. Changes through existing handles complete with [`EngineError::Closed`]; a
    /// handle taken afterwards starts an empty log. The vote is kept, and so is `ended`, the caller's marker of the
    /// log's end; `None` keeps an earlier marker. Blocks for an fsync.
    ///
    /// # Errors
    /// [`EngineError`] when the removal could not be made durable.
    pub fn destroy_group(&self, id: GroupId, ended: Option<Bytes>) -> Result<(), EngineError> {
        let destroyed = self.inner.queue_end_of_group(id, |tail| {
            (tail.destroy(ended.clone()), Change::Destroy { ended })
        });
        self.inner.wait_for(&destroyed)
    }

    /// Durably removes groups with their entries, votes and marks. Their ids must never be used again, because a
    /// replica without its vote could vote twice in a term. Changes through existing handles complete with
    /// [`EngineError::Closed`]. Blocks until the disk space is free; other groups keep writing. Idempotent.
    ///
    /// # Errors
    /// [`EngineError`] when the removal could not be made durable; some of the groups may be gone.
    pub fn remove_groups(&self, ids: &[GroupId]) -> Result<(), EngineError> {
        let (Some(first), Some(last)) = (ids.iter().min(), ids.iter().max()) else {
            return Ok(());
        };
        let remove = |tail: &mut Tail| {
            tail.destroy(None);
            (Tail::default(), Change::Remove)
        };
        // All are queued before any is awaited, so that they share fsyncs.
        let removals: Vec<_> = ids
            .iter()
            .map(|id| self.inner.queue_end_of_group(*id, remove))
            .collect();
        for removed in &removals {
            self.inner.wait_for(removed)?;
        }
        self.compact_groups(*first, *last)
    }

    /// Approximate bytes in the table files of entries. Purged entries count until they are compacted;
    /// entries in the memtable do not count.
    ///
    /// # Errors
    /// A database error.
    pub fn file_bytes(&self) -> Result<u64, EngineError> {
        let db = &self.inner.db;
        let entries = layout::family(db, layout::ENTRIES)?;
        let bytes = db.property_int_value_cf(entries, LIVE_SST_FILES_SIZE)?;
        Ok(bytes.unwrap_or_default())
    }

    /// Returns the free bytes on the log's file system.
    ///
    /// # Errors
    /// The file system's statistics cannot be read.
    pub fn free_bytes(&self) -> Result<u64, EngineError> {
        let disk = rustix::fs::statvfs(self.inner.db.path()).map_err(io::Error::from)?;
        Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    /// Returns the total size of the log's file system, in bytes.
    ///
    /// # Errors
    /// As [`LogStore::free_bytes`].
    pub fn disk_bytes(&self) -> Result<u64, EngineError> {
        let disk = rustix::fs::statvfs(self.inner.db.path()).map_err(io::Error::from)?;
        Ok(disk.f_blocks.saturating_mul(disk.f_frsize))
    }

    /// Resolves when a write or fsync has failed. From then on, all queued and future changes complete with
    /// [`EngineError::Poisoned`], and the node must restart.
    pub fn failed(&self) -> Failed {
        self.inner.failure.failed()
    }

    /// Copies the files to `dir`, which must not exist, as a crash would leave them: without queued changes.
    ///
    /// # Errors
    /// [`EngineError`] when the directory exists or cannot be written.
    pub fn copy_files(&self, dir: &Path) -> Result<(), EngineError> {
        files::copy(&self.inner.db, dir)
    }

    /// Writes the queued changes and stops the flusher. Later changes complete at once, on the caller's
    /// thread, with [`EngineError::Closed`]. Blocks until the queued changes are written.
    pub fn close(&self) {
        self.inner.close();
    }
}

// === impl Inner ===

impl Inner {
    /// Queues the last change of a group's log. `end` returns the in-memory state for handles that are created later,
    /// and the change to write.
    fn queue_end_of_group(
        &self,
        id: GroupId,
        end: impl FnOnce(&mut Tail) -> (Tail, Change),
    ) -> Receiver<Result<(), EngineError>> {
        let (done, written) = sync_channel(1);
        let mut groups = self.groups.lock();
        let group = groups
            .remove(&id)
            .unwrap_or_else(|| Arc::new(Group::new(id)));
        let _order = group.order.lock();
        let (next, change) = end(&mut group.tail.lock());
        // Queued before a new handle can be taken, so that its appends come later.
        self.queue.push(Operation {
            group: Arc::clone(&group),
            change,
            committed: None,
            done: Some(Box::new(move |result| drop(done.send(result)))),
        });
        if !next.is_empty() {
            groups.insert(id, Arc::new(Group::with_tail(id, next)));
        }
        self.cache.set_groups(groups.len());
        written
    }

    fn wait_for(&self, written: &Receiver<Result<(), EngineError>>) -> Result<(), EngineError> {
        self.drive();
        written.recv().unwrap_or(Err(EngineError::Closed))
    }

    fn close(&self) {
        let groups: Vec<Arc<Group>> = self.groups.lock().values().cloned().collect();
        for group in groups {
            let _order = group.order.lock();
            let committed = group.tail.lock().take_unsaved_committed();
            if committed.is_some() {
                let operation = Operation {
                    group: Arc::clone(&group),
                    change: Change::Nothing,
                    committed,
                    done: None,
                };
                self.queue.push_unbounded(operation);
            }
        }
        self.queue.close();
        self.drive();
        let writer = std::mem::replace(&mut *self.writer.lock(), Writer::Stopped);
        if let Writer::Thread(thread) = writer {
            // The last handle may be dropped by a completion, on the flusher itself.
            if thread.thread().id() != std::thread::current().id() && thread.join().is_err() {
                tracing::error!("the log flusher has panicked");
            }
        }
    }

    /// Writes all queued changes if the log has no writer thread.
    fn drive(&self) {
        let flusher = match &*self.writer.lock() {
            Writer::Driven(flusher) => Arc::clone(flusher),
            Writer::Thread(_) | Writer::Stopped => return,
        };
        while flusher.step() != Step::Idle {}
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.close();
    }
}

#[cfg(test)]
mod tests;
