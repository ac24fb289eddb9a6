//! Fatal replica errors.

use roost_engine::EngineError;
use roost_model::{BatchError, CodecError, RecordError, SequenceNumber};

use crate::position::Position;

/// A local failure, as opposed to a replicated rejection. A replica whose `apply` fails stops, and must be reopened
/// from disk or rebuilt from its peers.
#[derive(Debug, Clone, thiserror::Error)]
pub enum PartitionError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("entry {position} cannot be read: {error}")]
    UnreadableEntry {
        position: Position,
        error: CodecError,
    },
    /// The records of an append are malformed or do not match its count.
    #[error("an append holds malformed records: {0}")]
    Records(BatchError),
    /// Entries are missing before this one.
    #[error("entry {found} does not follow {applied:?}")]
    Gap {
        /// The last applied entry.
        applied: Option<Position>,
        /// The entry received.
        found: Position,
    },
    /// A stored row cannot be read.
    #[error("a row of table {table} is damaged: {error}")]
    Row { table: &'static str, error: String },
    /// A retained event is missing from the store.
    #[error("the event at {0} is missing")]
    EventMissing(SequenceNumber),
    /// The data belongs to another partition.
    #[error("the data belongs to partition {found}, not to {expected}")]
    OtherPartition { expected: u16, found: u16 },
    /// An earlier apply failed half way.
    #[error("the replica has stopped after an earlier error")]
    Stopped,
    /// A snapshot stream is invalid.
    #[error("snapshot: {0}")]
    Snapshot(#[from] SnapshotError),
}

impl PartitionError {
    /// Returns whether a read has met a damaged block, or the missing events of a removed file.
    pub fn is_unreadable_data(&self) -> bool {
        matches!(
            self,
            Self::Engine(EngineError::Corruption(_)) | Self::EventMissing(_)
        )
    }
}

/// An error in a snapshot stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// A chunk's length differs from its header.
    #[error("a chunk is truncated")]
    Truncated,
    /// The chunk's format version is unsupported.
    #[error("chunk version {0} is unsupported")]
    UnknownVersion(u8),
    /// A chunk whose checksum differs.
    #[error("a chunk is damaged")]
    Damaged,
    /// A chunk is missing, duplicated or out of order.
    #[error("expected chunk {expected}, received {found}")]
    OutOfOrder { expected: u32, found: u32 },
    /// A chunk's content cannot be parsed.
    #[error("a chunk is malformed")]
    Malformed,
    #[error("rows are out of order")]
    Unsorted,
    /// The rows received do not match the final chunk.
    #[error("the rows do not match the final chunk")]
    CountMismatch,
    /// The stream ended before its last chunk.
    #[error("the stream is incomplete")]
    Incomplete,
    /// Data follows the final chunk.
    #[error("the stream has data after its final chunk")]
    AfterEnd,
    #[error("the snapshot is older than the replica")]
    Stale,
}

impl PartitionError {
    pub(crate) fn row(table: &'static str, error: impl std::fmt::Display) -> Self {
        Self::Row {
            table,
            error: error.to_string(),
        }
    }
}

impl From<RecordError> for PartitionError {
    fn from(error: RecordError) -> Self {
        Self::Records(BatchError::Record(error))
    }
}
