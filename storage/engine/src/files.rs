//! Point-in-time copies of a database's files.

use std::path::Path;

use rocksdb::checkpoint::Checkpoint;
use rocksdb::{DBWithThreadMode, ThreadMode};

use crate::error::EngineError;

/// Copies the database to `dir` without flushing, hard-linking immutable files.
pub(crate) fn copy(db: &DBWithThreadMode<impl ThreadMode>, dir: &Path) -> Result<(), EngineError> {
    let checkpoint = Checkpoint::new(db)?;
    Ok(checkpoint.create_checkpoint_with_log_size(dir, u64::MAX)?)
}
