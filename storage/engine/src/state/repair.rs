//! Finds and replaces damaged files of a table with large values, while the store stays in service.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocksdb::{Direction, IngestExternalFileOptions, LiveFile};

use super::StateStore;
use super::bulk::OpenFile;
use super::families::Families;
use super::marker::{DamagedBlob, MARKER_SUFFIX, mark_damaged};
use super::range::{KeyRange, successor};
use crate::batch::Batch;
use crate::error::EngineError;
use crate::options::{Compaction, STATE_PREFIX_BYTES};
use crate::properties::name_file;
use crate::table::TableId;

/// A file in which a read has found a damaged block, or a range of rows that is missing because its file was
/// removed or its blobs are damaged. All its keys have the same prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DamagedFile {
    pub path: PathBuf,
    pub first_key: Vec<u8>,
    pub last_key: Vec<u8>,
    pub is_removed: bool,
    pub(super) table: TableId,
}

/// Writes the file that replaces a damaged one. It must get every live row from the first key to the last.
pub struct FileRepair {
    store: StateStore,
    damaged: DamagedFile,
    path: PathBuf,
    file: OpenFile,
    is_finished: bool,
}

impl std::fmt::Debug for FileRepair {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("FileRepair").field(&self.damaged).finish()
    }
}

impl DamagedFile {
    /// Returns `None` unless the file belongs to a table with large values. It may have several prefixes.
    pub(super) fn of_any_level(families: &Families, file: &LiveFile) -> Option<Self> {
        Some(Self {
            table: families.large_table(&file.column_family_name)?,
            path: families.db().path().join(file.name.trim_start_matches('/')),
            first_key: file.start_key.clone()?,
            last_key: file.end_key.clone()?,
            is_removed: false,
        })
    }

    /// Returns `None` for a file that cannot be replaced. RocksDB cannot drop files of level 0.
    fn of(families: &Families, file: &LiveFile) -> Option<Self> {
        let found = Self::of_any_level(families, file)?;
        let prefix = found.first_key.get(..STATE_PREFIX_BYTES)?;
        (file.level > 0 && found.last_key.starts_with(prefix)).then_some(found)
    }
}

impl StateStore {
    /// Keeps the store in service when a read finds damage in a file that can be replaced. The read still fails. The
    /// caller must watch [`StateStore::damaged_files`]. Reads the files that were damaged before the store was opened.
    pub fn tolerate_damaged_files(&self) {
        let store = Arc::downgrade(&self.inner);
        self.inner.failure.tolerate(move |message| {
            let inner = store.upgrade()?;
            // RocksDB names the file only in the text of its error.
            if let Some(blob) = DamagedBlob::parse(message) {
                StateStore { inner }.note_damaged_blob(blob);
                return Some(());
            }
            let is_named = |file: &DamagedFile| message.contains(&*file.path.to_string_lossy());
            // A scan may still read a file that has been replaced.
            if inner.damaged_files.lock().iter().any(is_named) {
                return Some(());
            }
            let mut files = inner.families.db().live_files().ok()?.into_iter();
            let file = files.find(|file| message.contains(&file.name));
            let Some(file) = file.and_then(|file| DamagedFile::of(&inner.families, &file)) else {
                // The search for an unnamed file opens all files, so it is not repeated.
                inner.failure.check().ok()?;
                let error = name_file(inner.families.db().path(), EngineError::damaged(message));
                StateStore { inner }.mark_for_removal(&error.to_string());
                return None;
            };
            if inner.damaged_files.lock().insert(file.clone()) {
                mark_damaged(&file.path, message);
            }
            Some(())
        });
        self.check_marked_files();
    }

    /// Removes the markers of the files that are intact again, or gone.
    fn check_marked_files(&self) {
        let entries = fs::read_dir(self.db().path()).into_iter().flatten();
        for marker in entries.flatten().map(|entry| entry.path()) {
            if let Some(path) = marker.to_string_lossy().strip_suffix(MARKER_SUFFIX)
                && !DamagedBlob::parse(path).is_some_and(|blob| self.note_damaged_blob(blob))
                && self
                    .replaceable_files()
                    .filter(|file| file.path == Path::new(path))
                    .all(|file| {
                        self.check_range(file.table, &file.first_key, &file.last_key)
                            .is_ok()
                    })
            {
                // A marker that stays only causes another check.
                let _ = fs::remove_file(&marker);
            }
        }
    }

    fn replaceable_files(&self) -> impl Iterator<Item = DamagedFile> {
        let files = self.db().live_files().into_iter().flatten();
        files.filter_map(|file| DamagedFile::of(&self.inner.families, &file))
    }

    /// Checks a range that is about to be compacted. Damage that this finds is repaired, whereas a compaction that finds
    /// it stops all writes.
    ///
    /// Reads nothing if the table has blob files of releases up to 0.5. A small file can refer to gigabytes of them,
    /// which a compaction would not read.
    ///
    /// # Errors
    /// As [`StateStore::check_range`].
    pub fn check_before_compaction(
        &self,
        table: TableId,
        first: &[u8],
        last: &[u8],
    ) -> Result<(), EngineError> {
        if self.has_blobs(table, first)? {
            return Ok(());
        }
        self.check_range(table, first, last)
    }

    /// Reads all blocks of the replaceable files with keys from `first` to `last`, including deleted rows.
    ///
    /// # Errors
    /// Fails if a block is damaged or cannot be read.
    pub fn check_range(
        &self,
        table: TableId,
        first: &[u8],
        last: &[u8],
    ) -> Result<(), EngineError> {
        let (mut from, mut to) = (first.to_vec(), last.to_vec());
        for file in self.replaceable_files() {
            if file.table == table && &file.first_key[..] <= last && first <= &file.last_key[..] {
                (from, to) = (from.min(file.first_key), to.max(file.last_key));
            }
        }
        let mut range = KeyRange::new(
            self.db(),
            self.family(table, first)?,
            &from,
            &successor(&to),
        );
        range.has_deleted_rows = true;
        loop {
            let mut rows = range.rows(Direction::Forward);
            while rows.valid() {
                rows.next();
            }
            let Err(error) = rows.status() else {
                return Ok(());
            };
            let blob = range.damaged_blob(&error, Direction::Forward);
            match blob.filter(|blob| blob.key >= range.from) {
                // No compaction reads the blob of a deleted row.
                Some(blob) if self.db().get_cf(&range.family, &blob.key).is_ok() => {
                    range.from = successor(&blob.key);
                }
                _ => {
                    let error = range.explain(error, Direction::Forward);
                    return Err(self.inner.failure.on_read(error));
                }
            }
        }
    }

    /// Returns the damaged files that are still part of the database, and the missing rows of removed ones.
    pub fn damaged_files(&self) -> Vec<DamagedFile> {
        let mut damaged = Vec::from_iter(self.inner.damaged_files.lock().iter().cloned());
        if !damaged.is_empty()
            && let Ok(live) = self.db().live_files()
        {
            let names = || live.iter().map(|file| file.name.trim_start_matches('/'));
            damaged.retain(|file| file.is_removed || names().any(|name| file.path.ends_with(name)));
        }
        damaged
    }

    /// Begins to write a file's replacement in `dir`, which should be on the database's file system. Only one repair
    /// may run at a time, and no call of [`StateStore::compact`] beside it.
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub fn repair_file(
        &self,
        damaged: &DamagedFile,
        dir: &Path,
    ) -> Result<FileRepair, EngineError> {
        fs::create_dir_all(dir)?;
        let path = dir.join("repair.sst");
        // A leftover may be a hard link to a file of the database.
        if path.try_exists()? {
            fs::remove_file(&path)?;
        }
        Ok(FileRepair {
            store: self.clone(),
            damaged: damaged.clone(),
            file: OpenFile::create(self.table_options(damaged.table)?, &path)?,
            path,
            is_finished: false,
        })
    }
}

impl FileRepair {
    /// Adds a row. Keys must ascend.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        Ok(self
            .file
            .with_dependent_mut(|_, file| file.put(key, value))?)
    }

    /// Adds the new file to the database, and then drops the damaged one, so that a crash loses no row. Returns `false`
    /// if a view is open, because it would see neither.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn install(&mut self) -> Result<bool, EngineError> {
        let Self { store, damaged, .. } = self;
        if !self.is_finished {
            // This tombstone replaces those of the damaged file, and spares the rows of its own file. Files are dropped by
            // key range, so it also makes the new file reach beyond that range.
            let beyond = successor(&damaged.last_key);
            self.file.with_dependent_mut(|_, file| {
                file.delete_range(&damaged.first_key, &beyond)
                    .and_then(|()| file.finish())
            })?;
            // Rows that were left out must stay deleted after a crash.
            store.flush()?;
            self.is_finished = true;
        }
        let _compacting = store.inner.compacted.lock();
        let _family_set = store.freeze_family_set();
        store.inner.views.run_if_none_open(|| {
            if store.damaged_files().contains(damaged) {
                store.poison_on_error(replace(store, damaged, &self.path))?;
            }
            Ok(())
        })
    }
}

fn replace(store: &StateStore, damaged: &DamagedFile, new: &Path) -> Result<(), EngineError> {
    let (db, family) = (
        store.db(),
        &store.family(damaged.table, &damaged.first_key)?,
    );
    // A compaction of the two files would fail on the damaged block.
    db.set_options_cf(family, &[("disable_auto_compactions", "true")])?;
    // Ingestion looks for overlapping keys from the top down, and would fail on a damaged first block. This tombstone,
    // whose key no row has, ends that search in level 0.
    let mut batch = Batch::default();
    batch.delete(damaged.table, &successor(&damaged.first_key));
    store.write(batch)?;
    let mut options = IngestExternalFileOptions::default();
    options.set_move_files(true);
    db.ingest_external_file_cf_opts(family, &options, vec![new])?;
    db.delete_file_in_range_cf(family, &damaged.first_key, &damaged.last_key)?;
    if damaged.is_removed {
        store.inner.damaged_files.lock().remove(damaged);
    }
    if store.damaged_files().contains(damaged) {
        let path = damaged.path.display();
        return Err(EngineError::damaged(format!("{path} cannot be replaced")));
    }
    if store.inner.compaction == Compaction::Automatic {
        db.set_options_cf(family, &[("disable_auto_compactions", "false")])?;
    }
    Ok(())
}
