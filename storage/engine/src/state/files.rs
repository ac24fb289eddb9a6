//! File operations on tables: ingestion, deletion, compaction, checkpoints and sizes.

use std::path::{Path, PathBuf};

use rocksdb::checkpoint::Checkpoint;
use rocksdb::{
    BottommostLevelCompaction, CompactOptions, IngestExternalFileOptions, Range, properties,
};

use super::{BulkWriter, StateStore};
use crate::batch::Batch;
use crate::error::EngineError;
use crate::files::{self, MissingFile};
use crate::table::TableId;

const LIVE_BLOB_BYTES: &str = "rocksdb.live-blob-file-size";

impl StateStore {
    /// Creates a writer of files for [`StateStore::ingest`]. `dir` should be on the database's file system, so that
    /// ingestion copies nothing.
    ///
    /// # Errors
    /// [`EngineError`] when the directory cannot be made.
    pub fn bulk_writer(&self, dir: &Path) -> Result<BulkWriter, EngineError> {
        let tables = (0..self.inner.families.specs().len()).map(TableId);
        let options: Result<Vec<_>, _> = tables.map(|table| self.table_options(table)).collect();
        BulkWriter::create(dir, options?.into_iter())
    }

    /// Moves finished files into the database. Durable when this returns, and so is everything that was written before.
    /// Their rows replace rows of the same keys. All keys begin with `prefix`, which selects each table's shard.
    ///
    /// # Errors
    /// [`EngineError`]. After an error or a crash, the files of only some tables may have been ingested.
    pub fn ingest(
        &self,
        prefix: &[u8],
        files: Vec<(TableId, Vec<PathBuf>)>,
    ) -> Result<(), EngineError> {
        // Otherwise a crash would leave the files and lose the writes before them.
        self.flush()?;
        let _family_set = self.freeze_family_set();
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        for (table, paths) in files {
            if !paths.is_empty() {
                let family = &self.family(table, prefix)?;
                self.db()
                    .ingest_external_file_cf_opts(family, &options, paths)?;
            }
        }
        Ok(())
    }

    /// Drops files that lie wholly within a range (`to` is exclusive), at once and permanently: the write that makes
    /// the rows obsolete must have been flushed before. Rows of the range that share a file with others stay, as do
    /// those not compacted yet; a range delete removes them.
    ///
    /// Does nothing while a [`View`](super::View) is open, which may still need the rows; the
    /// range delete frees the space later then, by compaction.
    ///
    /// # Errors
    /// [`EngineError`] when a file could not be dropped.
    pub fn drop_files_in_range(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> Result<(), EngineError> {
        let drop_files = || self.drop_files(table, from, to);
        self.inner.views.run_if_none_open(drop_files).map(drop)
    }

    fn drop_files(&self, table: TableId, from: &[u8], to: &[u8]) -> Result<(), EngineError> {
        self.inner.failure.check()?;
        let family = &self.family(table, from)?;
        let Some(last) = last_before(to).filter(|last| from <= &last[..]) else {
            return Ok(());
        };
        self.poison_on_error(self.db().delete_file_in_range_cf(family, from, &last))
    }

    /// Rewrites the files that have rows of a range (`to` is exclusive), without the deleted ones. Blocks while it
    /// works; reads and writes continue meanwhile.
    ///
    /// # Errors
    /// [`EngineError`] when there is no such table, or the store is out of service.
    pub fn compact(&self, table: TableId, from: &[u8], to: &[u8]) -> Result<(), EngineError> {
        self.compact_range(table, from, to, BottommostLevelCompaction::Skip)
    }

    /// Takes the files with keys from `from` to `to`, inclusive, down through all levels.
    pub(super) fn compact_range(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
        last_level: BottommostLevelCompaction,
    ) -> Result<(), EngineError> {
        self.inner.failure.check()?;
        let _family_set = self.freeze_family_set();
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(last_level);
        options.set_exclusive_manual_compaction(false);
        let family = &self.family(table, from)?;
        self.db()
            .compact_range_cf_opt(family, Some(from), Some(to), &options);
        Ok(())
    }

    /// Estimates the bytes on disk of a range; unflushed rows do not count. Large values are assumed to be spread
    /// evenly over the table's rows.
    ///
    /// # Errors
    /// [`EngineError`] when there is no such table.
    pub fn approximate_size(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> Result<u64, EngineError> {
        if from >= to {
            return Ok(0);
        }
        let db = self.db();
        let family = &self.family(table, from)?;
        let sizes = db.get_approximate_sizes_cf(family, &[Range::new(from, to)]);
        let rows = sizes.first().copied().unwrap_or(0);
        let all = db
            .property_int_value_cf(family, properties::LIVE_SST_FILES_SIZE)?
            .unwrap_or(0);
        let blobs = db
            .property_int_value_cf(family, LIVE_BLOB_BYTES)?
            .unwrap_or(0);
        let share = u128::from(blobs) * u128::from(rows.min(all)) / u128::from(all.max(1));
        Ok(rows.saturating_add(u64::try_from(share).unwrap_or(u64::MAX)))
    }

    /// Makes a copy of the database in `dir`, which must not exist, with hard links where the file
    /// system has them. It holds everything that was written before.
    ///
    /// # Errors
    /// [`EngineError`] when the directory exists or cannot be written.
    pub fn checkpoint(&self, dir: &Path) -> Result<(), EngineError> {
        self.flush()?;
        let _family_set = self.freeze_family_set();
        Ok(Checkpoint::new(self.db())?.create_checkpoint(dir)?)
    }

    /// Copies the files to `dir`, which must not exist, as a crash would leave them: without the writes since
    /// the last flush.
    ///
    /// # Errors
    /// [`EngineError`] when the directory exists or cannot be written.
    pub fn copy_files(&self, dir: &Path) -> Result<(), EngineError> {
        let _family_set = self.freeze_family_set();
        files::copy(self.db(), dir)
    }
}

impl StateStore {
    /// Like [`StateStore::drop_files_in_range`], and then deletes the range again, because a dropped file may have held
    /// the range delete for rows in another one. Returns `false` if a view is open.
    ///
    /// # Errors
    /// [`EngineError`] when a file could not be dropped.
    pub fn drop_range(&self, table: TableId, from: &[u8], to: &[u8]) -> Result<bool, EngineError> {
        self.inner.views.run_if_none_open(|| {
            self.drop_files(table, from, to)?;
            let mut batch = Batch::default();
            batch.delete_range(table, from, to);
            self.write(batch)
        })
    }

    /// Returns whether the table or shard of a key has blob files, which releases up to 0.5 wrote.
    pub(super) fn has_blobs(&self, table: TableId, key: &[u8]) -> Result<bool, EngineError> {
        let family = self.family(table, key)?;
        Ok(self.db().property_int_value_cf(&family, LIVE_BLOB_BYTES)? > Some(0))
    }

    /// Returns the size of the files of all tables.
    pub fn file_bytes(&self) -> u64 {
        let sizes = self.inner.families.all().into_iter().flat_map(|family| {
            [properties::LIVE_SST_FILES_SIZE.as_str(), LIVE_BLOB_BYTES]
                .map(|name| self.db().property_int_value_cf(&family, name).ok()?)
        });
        sizes.flatten().sum()
    }

    /// Like [`LogStore::check_files`](crate::LogStore::check_files).
    ///
    /// # Errors
    /// A database error.
    pub fn check_files(&self) -> Result<Option<MissingFile>, EngineError> {
        files::check(self.db())
    }
}

/// Returns a key just below `to`. RocksDB treats the end of the range as inclusive when it drops files, so the end must
/// be a key that may be deleted.
fn last_before(to: &[u8]) -> Option<Vec<u8>> {
    let (last, front) = to.split_last()?;
    let mut key = front.to_vec();
    if let Some(less) = last.checked_sub(1) {
        key.push(less);
        key.extend_from_slice(&[0xff; 16]);
    }
    Some(key)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn last_before_is_less_than_its_argument(to in prop::collection::vec(any::<u8>(), 1..12)) {
            prop_assert!(last_before(&to).unwrap() < to);
        }

        #[test]
        fn last_before_covers_smaller_fixed_size_keys(a: u64, b: u64) {
            prop_assume!(a < b);
            let last = last_before(&b.to_be_bytes()).unwrap();
            prop_assert!(a.to_be_bytes()[..] <= last[..] || b.to_be_bytes()[7] == 0);
        }
    }

    #[test]
    fn nothing_is_before_the_empty_key() {
        assert_eq!(last_before(b""), None);
    }
}
