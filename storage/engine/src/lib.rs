//! The storage engine: a node's log database and state database.
//!
//! | | [`LogStore`] | [`StateStore`] |
//! |---|---|---|
//! | holds | Raft logs and votes of all groups | tables of all partitions |
//! | durable | when a write's callback runs; groups share fsyncs | after [`StateStore::flush`] |
//! | write-ahead log | on, synced | off: the Raft log is replayed instead |
//! | after a crash | every write whose callback ran | a prefix of the writes, consistent across tables |
//!
//! No crate above this one uses RocksDB directly.

mod batch;
mod error;
mod failure;
mod files;
mod log;
mod metrics;
mod options;
mod properties;
mod records;
mod seeded;
mod state;
mod sync_times;
mod table;
#[cfg(test)]
mod testing;

pub use batch::Batch;
pub use error::EngineError;
pub use failure::Failed;
pub use files::MissingFile;
pub use log::{AppendGroup, find_lost_wal};
pub use log::{Completion, GroupId, GroupLog, LogDrive, LogStore, Step as LogStep};
pub use metrics::describe;
pub use options::{Compaction, LogOptions, StateOptions, max_open_files};
pub use seeded::SeededBug;
pub use seeded::SeededSiteBug;
pub use state::{Backlog, DamagedFile, FileRepair, files_to_remove};
pub use state::{BulkWriter, Cursor, Row, Scan, StateStore, View};
pub use sync_times::recent_sync_micros;
pub use table::{Shard, TableId, TableSpec};
