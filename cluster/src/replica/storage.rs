//! The two databases of a node, and the row that identifies their owner.

pub(crate) mod ballast;
pub(crate) mod lost_log;
pub(crate) mod origin;
pub(crate) mod switch;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use bincode::{Decode, Encode};
use roost_engine::{
    Batch, Compaction, EngineError, LogDrive, LogOptions, LogStore, MissingFile, StateOptions,
    StateStore,
};
use roost_model::{Incarnation, NodeId, codec};
use roost_partition::PartitionError;

use crate::config::StorageConfig;
use crate::ids::{META_GROUP, partition_of_group};
use crate::meta;
use crate::meta::start::Start;
use crate::replica::node_jitter;
use crate::storage_error::StorageError;

const VERSION: u8 = 1;
const NODE_ROW: &[u8] = b"node";
/// The key of the row that describes the conflict, if a majority's logs have contradicted this node's.
const DIVERGED_ROW: &[u8] = b"diverged";
pub(crate) const LOG: &str = "log";
pub(crate) const STATE: &str = "state";
const STAGING: &str = "staging";
/// The size of the log's memtable. Up to four of them wait for a slow disk.
const LOG_BUFFER_BYTES: usize = 48 << 20;

/// Everything on this node's disk. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Storage {
    pub(crate) log: LogStore,
    pub(crate) state: StateStore,
    /// Where snapshots are assembled before they are adopted.
    pub(crate) staging: PathBuf,
    /// Identifies this start of the node.
    pub(crate) start: Start,
    /// Whether the log had a write-ahead log file at this start, or was new.
    pub(crate) had_wal: bool,
}

#[derive(Debug, Encode, Decode)]
struct NodeRow {
    node: NodeId,
    incarnation: Incarnation,
}

// === impl Storage ===

impl Storage {
    /// Opens or creates a data directory, and increments the node's incarnation (its start count).
    ///
    /// # Errors
    /// [`StorageError`] when it cannot be used.
    pub fn open(config: &StorageConfig, me: NodeId) -> Result<Storage, StorageError> {
        // Vary the buffer size per node. Replicas log the same data, so equal buffers would make a majority flush at
        // once.
        let largest = LOG_BUFFER_BYTES;
        let log = LogOptions {
            write_buffer_bytes: largest - node_jitter::offset(me, largest as u64 / 3) as usize,
            // Raft's appends wait asynchronously instead. Blocking would let a hung disk stop the links' threads.
            queue_bytes: usize::MAX,
            ..LogOptions::default()
        };
        let open = |path: &Path| Ok((LogStore::open(path, log)?, ()));
        let options = StateOptions::default();
        let (storage, ()) = Storage::open_with(config, me, open, options)?;
        storage.log.watch_wal(lost_log::marker(&config.dir));
        Ok(storage)
    }

    /// Like [`Storage::open`], for simulations: the caller performs the log's writes through the returned [`LogDrive`],
    /// and the files are disposable.
    ///
    /// # Errors
    /// As [`Storage::open`].
    pub fn open_driven(
        config: &StorageConfig,
        me: NodeId,
    ) -> Result<(Storage, LogDrive), StorageError> {
        let open = |path: &Path| LogStore::open_driven(path, LogOptions::default());
        let options = StateOptions {
            disposable: true,
            ..StateOptions::default()
        };
        Storage::open_with(config, me, open, options)
    }

    /// The log database.
    pub fn log(&self) -> &LogStore {
        &self.log
    }

    /// The state database.
    pub fn state(&self) -> &StateStore {
        &self.state
    }

    /// Returns the path of a database's folder.
    pub(crate) fn folder(&self, name: &str) -> PathBuf {
        self.staging.with_file_name(name)
    }

    /// Resolves when one of the databases is out of service: a write has failed, or a read has found corruption.
    pub(crate) async fn failed(&self) -> EngineError {
        tokio::select! {
            error = self.log.failed() => error,
            error = self.state.failed() => error,
        }
    }

    /// Copies the databases to `dir` as a crash at this moment would leave them.
    ///
    /// # Errors
    /// [`StorageError`] when the directory cannot be written or has databases.
    pub fn copy_files(&self, dir: &Path) -> Result<(), StorageError> {
        make_dir(dir)?;
        self.log.copy_files(&dir.join(LOG))?;
        Ok(self.state.copy_files(&dir.join(STATE))?)
    }

    fn open_with<T>(
        config: &StorageConfig,
        me: NodeId,
        open_log: impl FnOnce(&Path) -> Result<(LogStore, T), EngineError>,
        options: StateOptions,
    ) -> Result<(Storage, T), StorageError> {
        let dir = &config.dir;
        make_dir(dir)?;
        switch::before_start(dir).map_err(|error| io_error(dir, error))?;
        lost_log::check(dir, me)?;
        ballast::release_for_start(&dir.join(LOG));
        let had_wal = LogStore::has_wal(&dir.join(LOG))
            || !dir.join(STATE).join("CURRENT").exists()
            || options.disposable;
        if !had_wal {
            tracing::warn!(
                "{} has no *.log file; continuing from the tables, which are complete if the node stopped normally. \
                 Never remove these files, or leave them out of a copy",
                dir.join(LOG).display()
            );
        }
        let (log, log_drive) = open_log(&dir.join(LOG))?;
        let options = StateOptions {
            cache_bytes: config.cache_bytes,
            ..options
        };
        // A simulation does not run the tasks that depend on the real disk.
        let compaction = if crate::blocking::is_simulated() {
            Compaction::Automatic
        } else {
            Compaction::Scheduled
        };
        let state = StateStore::open_with(
            &dir.join(STATE),
            &roost_partition::tables(),
            options,
            compaction,
        )?;
        // Short entries are applied on the runtime's threads. If all of them stalled, peers would consider the node
        // dead.
        state.wrap_stalled_writes(|write| crate::blocking::block_in_place(write));
        for missing in [log.check_files()?, state.check_files()?] {
            if let Some(MissingFile::Lost(finding)) = missing {
                return Err(lost_log::error(&finding, me).into());
            }
        }
        check_release(&state, dir)?;
        check_not_diverged(&state)?;
        if compaction == Compaction::Scheduled {
            tolerate_damaged_events(&state)?;
        }
        let incarnation = next_incarnation(&state, dir, me)?;
        let start = Start::next(&state, incarnation)?;
        // Cleared only now that the folder is known to be this node's.
        let staging = dir.join(STAGING);
        if staging.exists() {
            std::fs::remove_dir_all(&staging).map_err(|error| io_error(&staging, error))?;
        }
        make_dir(&staging)?;
        let storage = Storage {
            log,
            state,
            staging,
            start,
            had_wal,
        };
        Ok((storage, log_drive))
    }
}

/// Keeps a store that was just opened in service despite damaged events, and finds those that are missing.
pub(crate) fn tolerate_damaged_events(state: &StateStore) -> Result<(), EngineError> {
    state.tolerate_damaged_files();
    let partition_of = |group| partition_of_group(group).map(|(_, id)| id);
    roost_partition::recover_removed_events(state, partition_of).map_err(|error| match error {
        PartitionError::Engine(error) => error,
        error => EngineError::Corruption(error.to_string().into()),
    })
}

impl StorageConfig {
    /// Returns the damaged files of events that the node's next start will remove.
    pub fn files_to_remove(&self) -> BTreeSet<PathBuf> {
        roost_engine::files_to_remove(&self.dir.join(STATE))
    }
}

fn make_dir(dir: &Path) -> Result<(), StorageError> {
    std::fs::create_dir_all(dir).map_err(|error| io_error(dir, error))
}

pub(crate) fn io_error(dir: &Path, error: io::Error) -> StorageError {
    StorageError::Io {
        dir: dir.to_owned(),
        error,
    }
}

/// Checks that this release can read the cluster's state, before anything is written.
pub(crate) fn check_release(state: &StateStore, dir: &Path) -> Result<(), StorageError> {
    let row = state.get(roost_partition::META_TABLE, &META_GROUP.0.to_be_bytes())?;
    let version = row.and_then(|row| codec::version(&row));
    if version.is_some_and(|version| version > meta::VERSION) {
        Err(StorageError::NewerRelease(dir.to_owned()))
    } else {
        Ok(())
    }
}

/// Durably marks the database as diverged, which makes every later start fail.
pub(crate) fn mark_diverged(state: &StateStore, finding: &str) -> Result<(), EngineError> {
    let mut batch = Batch::default();
    batch.put(
        roost_partition::META_TABLE,
        DIVERGED_ROW,
        &codec::encode(VERSION, &finding),
    );
    state.write(batch)?;
    state.flush()
}

/// Clears the mark of divergence in a database from which a new cluster is created.
pub(crate) fn clear_diverged(state: &StateStore) -> Result<(), EngineError> {
    let mut batch = Batch::default();
    batch.delete(roost_partition::META_TABLE, DIVERGED_ROW);
    state.write(batch)
}

fn check_not_diverged(state: &StateStore) -> Result<(), StorageError> {
    let row = state.get(roost_partition::META_TABLE, DIVERGED_ROW)?;
    let Some((row, (node, _))) = row.zip(owner(state)?) else {
        return Ok(());
    };
    let (_, finding) = codec::decode(VERSION, &row)?;
    Err(StorageError::Diverged { node, finding })
}

/// The node that a state database belongs to, and its last start; none before the first one.
pub(crate) fn owner(state: &StateStore) -> Result<Option<(NodeId, Incarnation)>, StorageError> {
    let bytes = state.get(roost_partition::META_TABLE, NODE_ROW)?;
    let row = bytes.map(|bytes| codec::decode::<NodeRow>(VERSION, &bytes));
    Ok(row.transpose()?.map(|(_, row)| (row.node, row.incarnation)))
}

/// Checks the folder's owner, then increments the incarnation and flushes it before it can be announced.
pub(crate) fn next_incarnation(
    state: &StateStore,
    dir: &Path,
    me: NodeId,
) -> Result<Incarnation, StorageError> {
    let (found, Incarnation(last)) = owner(state)?.unwrap_or((me, Incarnation(0)));
    if found != me {
        let dir = dir.to_owned();
        return Err(StorageError::OtherNode { dir, found, me });
    }
    let row = NodeRow {
        node: me,
        incarnation: Incarnation(last + 1),
    };
    let mut batch = Batch::default();
    batch.put(
        roost_partition::META_TABLE,
        NODE_ROW,
        &codec::encode(VERSION, &row),
    );
    state.write(batch)?;
    state.flush()?;
    Ok(row.incarnation)
}
