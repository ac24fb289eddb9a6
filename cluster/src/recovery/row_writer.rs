//! Writes the rows of a backup to groups that are not open.

use std::sync::atomic::{AtomicUsize, Ordering};

use roost_engine::{GroupId, StateStore};
use roost_partition::{BackupRow, PartitionError};

/// Rows are flushed after this many bytes. A write that RocksDB stalls behind a failed flush waits for free space
/// indefinitely, whereas a flush reports the full disk.
const FLUSH_STEP: usize = 32 << 20;

#[derive(Debug, Default)]
pub(super) struct RowWriter {
    unflushed: AtomicUsize,
}

impl RowWriter {
    /// Checks and writes the rows. Blocks on the disk.
    pub(super) fn write(
        &self,
        state: &StateStore,
        group: GroupId,
        rows: &[BackupRow],
    ) -> Result<(), PartitionError> {
        rows.iter().try_for_each(BackupRow::check)?;
        BackupRow::write_all(rows, state, group)?;
        let bytes = rows.iter().map(BackupRow::size).sum();
        if self.unflushed.fetch_add(bytes, Ordering::Relaxed) + bytes >= FLUSH_STEP {
            self.unflushed.store(0, Ordering::Relaxed);
            state.flush()?;
        }
        Ok(())
    }
}
