//! Compaction that frees the disk space of purged entries.

use rocksdb::{CompactOptions, FlushOptions};

use super::{GroupId, LogStore, layout};
use crate::error::EngineError;

impl LogStore {
    /// Compacts the files of all logs. Otherwise only new writes trigger compaction, so an idle node would keep purged
    /// entries forever. Blocks the caller, but not writers.
    ///
    /// # Errors
    /// A database error; nothing is lost then.
    pub fn tidy(&self) -> Result<(), EngineError> {
        self.compact_groups(GroupId(0), GroupId(u32::MAX))
    }

    /// Writes all memtables to table files.
    pub(super) fn flush_memtables(&self) -> Result<(), EngineError> {
        let db = &self.inner.db;
        let entries = layout::family(db, layout::ENTRIES)?;
        let marks = layout::family(db, layout::MARKS)?;
        // WAL files are deleted only after both column families are flushed.
        let mut flush = FlushOptions::default();
        flush.set_wait(true);
        Ok(db.flush_cfs_opt(&[entries, marks], &flush)?)
    }

    /// Rewrites the files that hold entries of the groups from `first` to `last`.
    pub(super) fn compact_groups(&self, first: GroupId, last: GroupId) -> Result<(), EngineError> {
        self.flush_memtables()?;
        let db = &self.inner.db;
        let entries = layout::family(db, layout::ENTRIES)?;
        let mut compact = CompactOptions::default();
        compact.set_exclusive_manual_compaction(false);
        let from = layout::entry_key(first, 0);
        let to = layout::end_of(last);
        db.compact_range_cf_opt(entries, Some(from), Some(to), &compact);
        Ok(())
    }
}
