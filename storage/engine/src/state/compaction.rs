//! Compacts the tables with large values, so that a row is normally rewritten only once.
//!
//! ```text
//!  level 0: flushed files, with rows of all key prefixes
//!     │ split: rewrites them together with the base level, into one file for each prefix
//!  base level
//!     │ move: renames a file, because its rows follow all older ones of its prefix
//!  last level ◄─┐ merge: joins small neighbours
//!     └─────────┘
//! ```
//!
//! The base level is emptied before each split. RocksDB's own scheduler prefers a full level 0 to that, so under
//! lasting load each of its splits rewrites more than the one before.

mod plan;

use std::collections::BTreeMap;

use rocksdb::BottommostLevelCompaction::{ForceOptimized, Skip};
use rocksdb::properties::CURRENT_SUPER_VERSION_NUMBER;

pub(super) use self::plan::Sizes;
use self::plan::{File, Levels};
use super::StateStore;
use crate::error::EngineError;
use crate::table::TableId;

impl StateStore {
    /// Compacts the table or shard that needs it most. Blocks, and returns `false` if there was nothing to do.
    ///
    /// # Errors
    /// Fails if the store is out of service, or a file that would be rewritten is damaged.
    pub fn compact_next(&self) -> Result<bool, EngineError> {
        self.compact_next_with(Sizes::DEFAULT)
    }

    pub(super) fn compact_next_with(&self, sizes: Sizes) -> Result<bool, EngineError> {
        let mut compacted = self.inner.compacted.lock();
        let version = self.file_version();
        if *compacted == Some(version) {
            return Ok(false);
        }
        let mut families = self.list_levels(sizes)?;
        families.sort_by_key(|(_, levels)| std::cmp::Reverse(levels.flushed_bytes()));
        for (table, levels) in &families {
            let mut has_worked = false;
            for file in levels.moves().into_iter().chain(levels.split()) {
                if file.level > 0 {
                    let older = levels.rewritten_with(file).into_iter();
                    let ranges = older.map(|older| (&older.first, &older.last));
                    if let Some((first, last)) = ranges.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
                    {
                        self.check_before_compaction(*table, first, last)?;
                    }
                }
                has_worked |= self.push_down(*table, file)?;
            }
            if has_worked {
                return Ok(true);
            }
        }
        let file_count = families.iter().map(|(_, levels)| levels.file_count()).sum();
        for (table, levels) in &families {
            if let Some((first, last)) = levels.merge(file_count)
                && self.rewrite(*table, first, last)?
            {
                return Ok(true);
            }
        }
        *compacted = Some(version);
        Ok(false)
    }

    /// Returns a number that changes with the set of files.
    pub(super) fn file_version(&self) -> u64 {
        let versions = self.inner.families.all().into_iter().filter_map(|family| {
            self.db()
                .property_int_value_cf(&family, CURRENT_SUPER_VERSION_NUMBER)
                .ok()?
        });
        versions.sum()
    }

    fn list_levels(&self, sizes: Sizes) -> Result<Vec<(TableId, Levels)>, EngineError> {
        let damaged = self.inner.damaged_files.lock().clone();
        let mut families = BTreeMap::<_, Vec<File>>::new();
        for file in self.db().live_files()? {
            if let Some(table) = self.inner.families.large_table(&file.column_family_name) {
                let name = file.name.trim_start_matches('/');
                let files = families
                    .entry((table, file.column_family_name))
                    .or_default();
                files.push(File {
                    is_damaged: damaged.iter().any(|it| it.path.ends_with(name)),
                    level: file.level as usize,
                    bytes: file.size as u64,
                    first: file.start_key.unwrap_or_default(),
                    last: file.end_key.unwrap_or_default(),
                    has_tombstones: file.num_deletions > 0,
                });
            }
        }
        let families = families.into_iter();
        Ok(families
            .map(|((table, _), files)| (table, Levels::new(files, sizes)))
            .collect())
    }

    /// Compacts a file into the levels below, and returns whether any file has changed.
    fn push_down(&self, table: TableId, file: &File) -> Result<bool, EngineError> {
        let version = self.file_version();
        for (from, to) in file.selectors() {
            self.compact_range(table, &from, &to, Skip)?;
            if self.file_version() != version {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Rewrites a range of the last level, and returns whether any file has changed.
    fn rewrite(&self, table: TableId, first: &[u8], last: &[u8]) -> Result<bool, EngineError> {
        // A merge is optional, and checking it would read all the blobs that its files refer to.
        if self.has_blobs(table, first)? {
            return Ok(false);
        }
        self.check_range(table, first, last)?;
        let version = self.file_version();
        self.compact_range(table, first, last, ForceOptimized)?;
        Ok(self.file_version() != version)
    }
}
