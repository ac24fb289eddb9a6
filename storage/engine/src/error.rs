//! Storage errors.

use std::sync::Arc;

use crate::table::TableId;

/// An infrastructure failure. Cheap to clone, because one failed write fails many waiters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    /// A file system or database error.
    #[error("storage failed: {0}")]
    Io(Arc<str>),
    /// Stored data is corrupt.
    #[error("storage is damaged: {0}")]
    Corruption(Arc<str>),
    /// A write or fsync failed before, or stored bytes were found damaged: all requests fail, because the disk's
    /// contents are unknown. The node must restart.
    #[error("storage is out of service: {0}")]
    Poisoned(Arc<str>),
    /// The request is invalid, such as an append that leaves a gap in a log. Nothing has changed.
    #[error("storage refused the request: {0}")]
    Refused(Arc<str>),
    /// The store was closed, or the group destroyed.
    #[error("storage is closed")]
    Closed,
}

// === impl EngineError ===

impl From<rocksdb::Error> for EngineError {
    fn from(error: rocksdb::Error) -> EngineError {
        let text: Arc<str> = error.to_string().into();
        match error.kind() {
            rocksdb::ErrorKind::Corruption => EngineError::Corruption(text),
            // A disk reports a sector that it cannot read as `EIO`, of which RocksDB passes on only the text.
            _ if text.contains(".sst: Input/output error") && text.contains("While pread") => {
                EngineError::Corruption(text)
            }
            _ => EngineError::Io(text),
        }
    }
}

impl From<std::io::Error> for EngineError {
    fn from(error: std::io::Error) -> EngineError {
        EngineError::Io(error.to_string().into())
    }
}

impl EngineError {
    pub(crate) fn damaged(message: impl Into<Arc<str>>) -> EngineError {
        EngineError::Corruption(message.into())
    }

    pub(crate) fn refused(reason: impl Into<Arc<str>>) -> EngineError {
        EngineError::Refused(reason.into())
    }

    pub(crate) fn no_table(table: TableId) -> EngineError {
        EngineError::refused(format!("there is no table {}", table.0))
    }

    /// Returns the error with which all later calls fail.
    pub(crate) fn poison(&self) -> EngineError {
        match self {
            EngineError::Poisoned(text) => EngineError::Poisoned(Arc::clone(text)),
            other => EngineError::Poisoned(other.to_string().into()),
        }
    }
}
